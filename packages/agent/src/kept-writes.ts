/**
 * Decides when a write waits for the servers.
 *
 * Invariant: a change is answered only when it outlives this process. It is in /dev/shm, where the
 * next agent finds it, or else on the servers.
 */
import { existsSync, statfsSync } from "node:fs";
import { areChangesKept } from "@cfs/client";
import type { FileHandle } from "@cfs/library";

const ampleBytes = 512 << 20;

/** The workers of PyTorch die if /dev/shm is full, so a checkpoint must not fill a small one. */
function shareBytes(): number {
  const { blocks, bsize } = existsSync("/dev/shm") ? statfsSync("/dev/shm") : { blocks: 0, bsize: 0 };
  return blocks === 0 || blocks * bsize >= ampleBytes ? Infinity : (blocks * bsize) / 8;
}

export class KeptWrites {
  readonly #shareBytes = shareBytes();
  #unsyncedBytes = 0;

  async after(handle: FileHandle, writtenBytes: number): Promise<void> {
    this.#unsyncedBytes += writtenBytes;
    if (this.#unsyncedBytes < this.#shareBytes && areChangesKept()) return;
    await handle.sync();
    this.#unsyncedBytes = 0;
  }
}
