/** Memory for reading ahead. All calls share one budget, and none waits for it. */

const [slabBytesMin, slabBytesMax, lentBytesMax, spareBytesMax] = [16 << 10, 8 << 20, 64 << 20, 24 << 20];

export class Slabs {
  /** By their size, a power of two. New memory would cost a fault for each page. */
  readonly #spare = new Map<number, Buffer[]>();
  #spareBytes = 0;
  #lentBytes = 0;

  /** Null beyond the budget. */
  lend(sizeBytes: number): Buffer | null {
    const slabBytes = 2 ** Math.ceil(Math.log2(Math.max(sizeBytes, slabBytesMin)));
    if (slabBytes > slabBytesMax || this.#lentBytes + slabBytes > lentBytesMax) return null;
    this.#lentBytes += slabBytes;
    const slab = this.#spare.get(slabBytes)?.pop();
    this.#spareBytes -= slab?.length ?? 0;
    return slab ?? Buffer.allocUnsafeSlow(slabBytes);
  }

  takeBack(slab: Buffer | null): void {
    if (slab === null) return;
    this.#lentBytes -= slab.length;
    if (this.#spareBytes + slab.length > spareBytesMax) {
      // The spare ones may have sizes that nobody needs any more.
      this.#spare.clear();
      this.#spareBytes = 0;
    }
    this.#spareBytes += slab.length;
    const sameSize = this.#spare.get(slab.length) ?? [];
    sameSize.push(slab);
    this.#spare.set(slab.length, sameSize);
  }
}
