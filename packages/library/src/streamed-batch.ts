/**
 * A batch of reads whose items come and end one by one. Only `cfs agent` uses this, and the npm
 * package does not export it.
 */
import { assert } from "@cfs/core";
import type { FileRange, FileSystem, ReadFilesOptions } from "./api.ts";
import { Batch } from "./batch.ts";
import { callsOfFileSystems } from "./file-system.ts";

/** Dispose of it when all its reads have ended. */
export interface StreamedBatch extends Disposable {
  /** As an item of `readFiles`. */
  read(range: FileRange, options: ReadFilesOptions): Promise<Buffer>;
}

export function beginBatch(fs: FileSystem): StreamedBatch {
  const calls = callsOfFileSystems.get(fs);
  assert(calls !== undefined, "the library has made the connection");
  const batch = new Batch(calls);
  return {
    read: (range, options) => calls.run(["read", range.path], () => batch.read(range, 0, options)),
    [Symbol.dispose]: () => batch[Symbol.dispose](),
  };
}
