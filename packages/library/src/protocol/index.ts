/** For a user's own protocol. All that this file exports is public. */
import type { ConnectOptions } from "../api.ts";
import { openConnection } from "../connection.ts";
import { nodeVfs } from "./node-vfs.ts";
import type { StartProtocol, User, Vfs } from "./protocol-api.ts";
import { runProtocolSuite } from "./protocol-suite.ts";

export type * from "./protocol-api.ts";

/** The connection keeps the process alive until it is closed. */
export async function connectVfs(options: ConnectOptions = {}): Promise<Vfs> {
  const { calls, connected, close } = await openConnection(options);
  return nodeVfs(calls, connected.ids, close);
}

/**
 * The conformance suite. It works in new directories of `vfs.root` as the user, who must not be
 * root. Resolves with the names of the checks that have run, and rejects if one has failed.
 */
export function checkProtocol(vfs: Vfs, user: User, start: StartProtocol): Promise<string[]> {
  return runProtocolSuite(vfs, user, start);
}
