/**
 * Limits how much memory the work of one kind holds at once. Work begins in the order of the calls.
 * Work that is larger than the budget runs alone. The callers bound how much waits.
 */
import { Fifo } from "@cfs/core";

/** What a buffer of this length takes of a pool. */
export function pooledBytes(lengthBytes: number): number {
  return 2 ** (32 - Math.clz32(lengthBytes - 1));
}

export class ByteBudget {
  readonly #bytesMax: number;
  readonly #waiting: Fifo<{ readonly costBytes: number; readonly begin: () => void }> = new Fifo();
  #usedBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  async run<T>(costBytes: number, work: () => Promise<T>): Promise<T> {
    if (this.#waiting.first !== undefined || !this.#tryTake(costBytes))
      await new Promise<void>((resolve) => this.#waiting.push({ costBytes, begin: resolve }));
    try {
      return await work();
    } finally {
      this.#usedBytes -= costBytes;
      while (this.#waiting.first !== undefined && this.#tryTake(this.#waiting.first.costBytes)) this.#waiting.shift()?.begin();
    }
  }

  #tryTake(costBytes: number): boolean {
    if (this.#usedBytes > 0 && this.#usedBytes + costBytes > this.#bytesMax) return false;
    this.#usedBytes += costBytes;
    return true;
  }
}
