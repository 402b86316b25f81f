/** Stops new data before the disk is full, so that flushing and deleting still work. */
import { CfsError } from "@cfs/core";
import type { Io } from "@cfs/storage";

const reserveBytes = 16 << 20;
/** Other programs use the disk too, so a measurement counts only for so many bytes. */
const creditBytesMax = 16 << 20;

export class FreeSpace {
  readonly #io: Io;
  readonly #directory: string;
  #creditBytes = 0;
  /** What was allowed and is not written yet. */
  #promisedBytes = 0;

  constructor(io: Io, directory: string) {
    this.#io = io;
    this.#directory = directory;
  }

  async use<T>(lengthBytes: number, write: () => Promise<T>): Promise<T> {
    if (this.#creditBytes < lengthBytes) {
      const freeBytes = await this.#io.freeBytes(this.#directory);
      this.#creditBytes = Math.min(freeBytes - reserveBytes - this.#promisedBytes, creditBytesMax);
      if (this.#creditBytes < lengthBytes) throw new CfsError("NO_SPACE", `the disk of ${this.#directory} is full`);
    }
    this.#creditBytes -= lengthBytes;
    this.#promisedBytes += lengthBytes;
    try {
      return await write();
    } finally {
      this.#promisedBytes -= lengthBytes;
    }
  }
}
