/** Buffers that are used again, because fresh memory costs a page fault for every 4 KiB. */
const keptBytesMax = 96 << 20;
/** Small buffers are cut from one allocation, because each allocation burdens the collector. */
const slabBytes = 64 << 10;

export class Buffers {
  readonly #free = new Map<number, Uint8Array[]>();
  #keptBytes = 0;

  /** It has at least this length, and old content. */
  take(lengthBytes: number): Uint8Array {
    const sizeBytes = 2 ** (32 - Math.clz32(Math.max(4096, lengthBytes) - 1));
    const kept = this.#free.get(sizeBytes)?.pop();
    if (kept === undefined) return this.#allocate(sizeBytes);
    this.#keptBytes -= sizeBytes;
    return kept;
  }

  #allocate(sizeBytes: number): Uint8Array {
    const { buffer, length } = Buffer.allocUnsafeSlow(Math.max(sizeBytes, slabBytes));
    for (let at = sizeBytes; at < length; at += sizeBytes) this.give(new Uint8Array(buffer, at, sizeBytes));
    return new Uint8Array(buffer, 0, sizeBytes);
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
