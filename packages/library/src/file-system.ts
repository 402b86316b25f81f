/** Joins the calls. None needs `this`, so a program can take them out as from `node:fs`. */
import type { FileSystem } from "./api.ts";
import { attributeCalls } from "./attribute-calls.ts";
import { batchCalls } from "./batch-calls.ts";
import type { Calls } from "./calls.ts";
import { changesOf } from "./changes.ts";
import type { Connection } from "./connection.ts";
import { contentCalls } from "./content-calls.ts";
import { directoryCalls } from "./directory-calls.ts";
import { nameCalls } from "./name-calls.ts";
import { treeCalls } from "./tree-calls.ts";

/** What needs nothing but a `Vfs`. */
export type VfsCalls = Omit<FileSystem, keyof ReturnType<typeof treeCalls> | "changes" | "close" | typeof Symbol.asyncDispose>;

export function vfsCalls(calls: Calls): VfsCalls {
  return {
    ...contentCalls(calls),
    ...attributeCalls(calls),
    ...nameCalls(calls),
    ...directoryCalls(calls),
    ...batchCalls(calls),
    sync: () => calls.run(["syncfs"], () => calls.vfs.syncAll()),
  };
}

/** For file-keys.ts, replacements.ts and streamed-batch.ts. */
export const callsOfFileSystems: WeakMap<FileSystem, Calls> = new WeakMap();
/** For own-servers.ts. */
export const connectionsOfFileSystems: WeakMap<FileSystem, Connection> = new WeakMap();

export function fileSystemOf(connection: Connection): FileSystem {
  const { calls, close } = connection;
  const fs: FileSystem = {
    ...vfsCalls(calls),
    ...treeCalls(connection),
    changes: (path, options) => changesOf(connection, path, options),
    close,
    [Symbol.asyncDispose]: close,
  };
  callsOfFileSystems.set(fs, calls);
  connectionsOfFileSystems.set(fs, connection);
  return fs;
}
