/** Finds the stripes in which one drive has free space. A block has 64 units. */
import type { Piece } from "./stripe-format.ts";

export const unitsPerBlock = 64;
const looseUnitsMin = 4;

/** Which units of one stripe the pieces of one drive use. */
export class Units {
  readonly #used = new Uint8Array(unitsPerBlock);

  static of(pieces: readonly Piece[], column: number, unitBytes: number): Units {
    const units = new Units();
    for (const piece of pieces) if (piece.column === column) units.use(piece.atBytes / unitBytes, Math.ceil(piece.lengthBytes / unitBytes));
    return units;
  }

  use(begin: number, count: number): void {
    this.#used.fill(1, begin, begin + count);
  }

  /** The begin of the first gap of this length, or -1. */
  find(count: number): number {
    for (let unit = 0, run = 0; unit < unitsPerBlock; unit++) {
      run = this.#used[unit] === 0 ? run + 1 : 0;
      if (run === count) return unit + 1 - count;
    }
    return -1;
  }

  get freeCount(): number {
    let count = unitsPerBlock;
    for (const used of this.#used) count -= used;
    return count;
  }

  get longestGap(): number {
    let longest = 0;
    for (let unit = 0, run = 0; unit < unitsPerBlock; unit++) {
      run = this.#used[unit] === 0 ? run + 1 : 0;
      longest = Math.max(longest, run);
    }
    return longest;
  }
}

export class ColumnSpace {
  /** By stripe: 64 less the longest gap. So zero means that the drive has no piece there. */
  #fill = new Uint8Array(1024);
  /** The stripes that are partly used, by their longest gap. */
  readonly #partial: (Set<number> | undefined)[] = [];
  #emptyMin = 0;
  /** The stripes in which the drive has a piece. */
  stripeCount = 0;
  /** The stripes with gaps that no repack has looked at since they changed. */
  readonly loose: Set<number> = new Set();

  setUnits(index: number, { longestGap, freeCount }: Units): void {
    this.setGap(index, longestGap);
    if (freeCount >= looseUnitsMin && freeCount < unitsPerBlock) this.loose.add(index);
    else this.loose.delete(index);
  }

  setGap(index: number, gap: number): void {
    if (index >= this.#fill.length) {
      const grown = new Uint8Array(Math.ceil(index * 1.25));
      grown.set(this.#fill);
      this.#fill = grown;
    }
    const old = unitsPerBlock - (this.#fill[index] as number);
    this.#fill[index] = unitsPerBlock - gap;
    this.#partial[old]?.delete(index);
    this.stripeCount += Number(gap < unitsPerBlock) - Number(old < unitsPerBlock);
    if (gap === unitsPerBlock) this.#emptyMin = Math.min(this.#emptyMin, index);
    else if (gap > 0) (this.#partial[gap] ??= new Set()).add(index);
  }

  /** All drives fill the lowest stripes first. So parity is about as large as the fullest drive. */
  firstEmpty(): number {
    const found = this.#fill.indexOf(0, this.#emptyMin);
    this.#emptyMin = found < 0 ? this.#fill.length : found;
    return this.#emptyMin;
  }

  bestFit(count: number): number | undefined {
    for (let gap = count; gap < unitsPerBlock; gap++) for (const index of this.#partial[gap] ?? []) return index;
    return undefined;
  }
}
