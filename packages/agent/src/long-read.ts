/**
 * One range of an open file, payload by payload, with the next ones under way.
 *
 * Invariant: nothing that was read outlives the call, so no later call gets old bytes.
 */
import type { FileHandle } from "@cfs/library";
import { payloadBytesMax } from "./frame-format.ts";
import type { Slabs } from "./slabs.ts";

const piecesAhead = 8;

export class LongRead {
  readonly #handle: FileHandle;
  readonly #slabs: Slabs;
  readonly #end: number;
  readonly #ahead: { readonly slab: Buffer; readonly count: Promise<number> }[] = [];
  #position: number;

  constructor(handle: FileHandle, slabs: Slabs, start: number, end: number) {
    this.#handle = handle;
    this.#slabs = slabs;
    this.#position = start;
    this.#end = end;
  }

  /** Gives less than a whole payload only at the end of the range or of the file. */
  async next(target: Buffer): Promise<number> {
    const piece = this.#ahead.shift();
    try {
      const count = piece === undefined ? await this.#read(target) : piece.slab.copy(target, 0, 0, await piece.count);
      if (count === payloadBytesMax) this.#readAhead();
      return count;
    } finally {
      this.#slabs.takeBack(piece?.slab ?? null);
    }
  }

  #readAhead(): void {
    while (this.#ahead.length < piecesAhead && this.#position < this.#end) {
      const slab = this.#slabs.lend(payloadBytesMax);
      if (slab === null) return;
      const count = this.#read(slab);
      count.catch(() => undefined); // `next` reports it at its turn.
      this.#ahead.push({ slab, count });
    }
  }

  async #read(target: Buffer): Promise<number> {
    const range = { position: this.#position, length: Math.min(payloadBytesMax, this.#end - this.#position) };
    this.#position += range.length;
    return (await this.#handle.read(target, range)).bytesRead;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(this.#ahead.map(({ count }) => count));
    for (const { slab } of this.#ahead.splice(0)) this.#slabs.takeBack(slab);
  }
}
