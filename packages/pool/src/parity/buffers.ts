/** Buffers that are used again, because fresh memory costs a page fault for every 4 KiB. */
const keptBytesMax = 96 << 20;

export class Buffers {
  readonly #free = new Map<number, Uint8Array[]>();
  #keptBytes = 0;

  /** It has at least this length, and old content. */
  take(lengthBytes: number): Uint8Array {
    const sizeBytes = 2 ** (32 - Math.clz32(Math.max(4096, lengthBytes) - 1));
    const kept = this.#free.get(sizeBytes)?.pop();
    if (kept === undefined) return Buffer.allocUnsafeSlow(sizeBytes);
    this.#keptBytes -= sizeBytes;
    return kept;
  }

  give(bytes: Uint8Array): void {
    if (this.#keptBytes > keptBytesMax) {
      // The kept sizes may be the wrong ones by now.
      this.#free.clear();
      this.#keptBytes = 0;
    }
    this.#keptBytes += bytes.length;
    if (this.#free.get(bytes.length)?.push(bytes) === undefined) this.#free.set(bytes.length, [bytes]);
  }
}
