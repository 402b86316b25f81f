/** Stops new data before the disk is full, so that flushing and deleting still work. */
import { CfsError } from "@cfs/core";
import type { Io } from "@cfs/storage";

const reserveBytes = 16 << 20;
/** Other programs use the disk too, so a measurement counts only for so many bytes. */
const creditBytesMax = 16 << 20;

export class FreeSpace {
  readonly #io: Io;
  readonly #directory: string;
  readonly #freeing: () => Promise<void> | null;
  #creditBytes = 0;
  /** What was allowed and is not written yet. */
  #promisedBytes = 0;
  /** Resolves when the next write ends. */
  #written: PromiseWithResolvers<void> | null = null;

  /** `freeing` returns work that gives space back, if there is some. */
  constructor(io: Io, directory: string, freeing: () => Promise<void> | null = () => null) {
    this.#freeing = freeing;
    this.#io = io;
    this.#directory = directory;
  }

  async use<T>(lengthBytes: number, write: () => Promise<T>): Promise<T> {
    while (this.#creditBytes < lengthBytes) {
      const freeing = this.#freeing();
      const freeBytes = await this.#io.freeBytes(this.#directory);
      this.#creditBytes = Math.min(freeBytes - reserveBytes - this.#promisedBytes, creditBytesMax);
      if (this.#creditBytes >= lengthBytes) break;
      if (freeing !== null) {
        await freeing;
        continue;
      }
      if (this.#promisedBytes === 0) throw new CfsError("NO_SPACE", `the disk of ${this.#directory} is full`);
      // A write under way may have its space already, and then it has counted twice.
      await (this.#written ??= Promise.withResolvers()).promise;
    }
    this.#creditBytes -= lengthBytes;
    this.#promisedBytes += lengthBytes;
    try {
      return await write();
    } finally {
      this.#promisedBytes -= lengthBytes;
      this.#written?.resolve();
      this.#written = null;
    }
  }
}
