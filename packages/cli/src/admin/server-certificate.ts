/**
 * The last way in for `cfs admin`: the certificate of a server, from its drives. It needs no secret
 * of the authority, no majority and no right clock. It gives no new right, because whoever can read
 * it can run that server.
 */
import { globSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { readSmallFile } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { clusterSecurity, UnaryClient } from "@cfs/rpc";
import { decodeNodeSecrets, secretsName, serviceHome } from "@cfs/trust";
import type { NodeSecrets } from "@cfs/trust";
import type { ServerAddress } from "../input/parse.ts";

interface Options {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Each start of a server writes one (cluster-note.ts in server). */
function notes(): string[] {
  const homes = new Set([homedir(), ...(process.geteuid?.() === 0 ? [serviceHome] : [])]);
  return [...homes].flatMap((home) => globSync(".cfs/*/server-*.json", { cwd: home }).map((note) => join(home, note)));
}

async function secretsOn(drive: string): Promise<NodeSecrets> {
  const file = process.env["CFS_DRIVE_KEY_FILE"];
  const { driveTextReader } = await import("@cfs/storage");
  const read = await driveTextReader(drive, secretsName, file === undefined ? null : { file });
  return decodeNodeSecrets(await read(), join(drive, secretsName));
}

async function connectBy(clock: Clock, note: string, server: ServerAddress, options: Options): Promise<UnaryClient | null> {
  const { data } = JSON.parse(readSmallFile(note, "the note of a server").toString()) as { readonly data: readonly string[] };
  // A drive may have failed, or hang.
  const secrets = await Promise.any(data.map(secretsOn));
  return UnaryClient.openAny({ clock, security: clusterSecurity(clock, secrets.clusterId, secrets) }, server, options);
}

/** Null unless this user can read the drives of a server whose cluster answers there. */
export async function connectAsServer(clock: Clock, server: ServerAddress, options: Options): Promise<UnaryClient | null> {
  for (const note of notes()) {
    // The caller reports why the usual way has failed.
    const client = await connectBy(clock, note, server, options).catch(() => null);
    if (client !== null) return client;
    options.signal.throwIfAborted();
  }
  return null;
}
