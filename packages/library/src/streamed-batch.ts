/**
 * A batch of reads whose items come and end one by one. Only `cfs agent` uses this, and the npm
 * package does not export it.
 */
import { assert } from "@cfs/core";
import type { ReadResult } from "@cfs/vfs";
import type { FileRange, FileSystem } from "./api.ts";
import { Batch } from "./batch.ts";
import { callsOfFileSystems } from "./file-system.ts";
import type { OpenFile } from "./open-file.ts";

export type { ReadResult };

/** Null borrows the memory of the `Vfs`, which saves a copy. That works for up to 1 MiB. */
export type Allocate = (sizeBytes: number) => Buffer | null;

/** Dispose of it when all its reads have ended. */
export interface StreamedBatch extends Disposable {
  /** As an item of `readFiles`. */
  read(range: FileRange, allocate: Allocate): Promise<ReadResult>;
}

async function readInto(file: OpenFile, into: Buffer, position: number): Promise<ReadResult> {
  const lengthBytes = await file.read(into, position);
  return { lengthBytes, parts: [into.subarray(0, lengthBytes)], release: () => undefined };
}

export function beginBatch(fs: FileSystem): StreamedBatch {
  const calls = callsOfFileSystems.get(fs);
  assert(calls !== undefined, "the library has made the connection");
  const batch = new Batch(calls);
  return {
    read: (range, allocate) =>
      calls.run(["read", range.path], () =>
        batch.withFile(range, (file, position, length) => {
          const memory = allocate(length);
          return memory === null ? file.borrow(length, position) : readInto(file, memory.subarray(0, length), position);
        }),
      ),
    [Symbol.dispose]: () => batch[Symbol.dispose](),
  };
}
