/**
 * Which regions of a scattered file exist, as a tree of bitmaps with three levels.
 *
 * Bitmap n of a level has the bits 2048 n to 2048 n + 2047 of that level. On level 0, bit b means
 * that region b exists. On the others, it means that bitmap b of the level below exists. So a
 * bitmap covers 2 GiB, 4 TiB or the whole file, and a change touches three small records at most.
 *
 * Invariant: no stored bitmap is empty. So the records follow from the set of regions alone.
 */
import type { InodeNumber } from "@cfs/core";
import { bitmapKey } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { RecordCache } from "../state/record-cache.ts";
import { bitmapBits, bitmapLevelCount } from "../state/records.ts";
import type { RegionRuns } from "../state/records.ts";
import type { RegionSearch } from "../state/state.ts";

export function hasBit(bitmap: Uint8Array, bit: number): boolean {
  return ((bitmap[bit >>> 3] as number) & (1 << (bit & 7))) !== 0;
}

export function flipBit(bitmap: Uint8Array, bit: number): void {
  bitmap[bit >>> 3] = (bitmap[bit >>> 3] as number) ^ (1 << (bit & 7));
}

export class RegionBitmaps {
  readonly #records: RecordCache<KvKey, Uint8Array>;
  readonly #noteDamage: (what: string) => void;

  constructor(records: RecordCache<KvKey, Uint8Array>, noteDamage: (what: string) => void) {
    this.#records = records;
    this.#noteDamage = noteDamage;
  }

  /** Makes the bitmaps of a file that has none. */
  make(ino: InodeNumber, runs: RegionRuns["runs"]): void {
    let ranges = runs;
    for (let level = 0; level < bitmapLevelCount; level++) {
      const made: RegionRuns["runs"] = [];
      let bitmap = new Uint8Array(0);
      let end = 0;
      for (const range of ranges) {
        for (let bit = range.begin; bit < range.end; bit++) {
          if (bit >= end) {
            const number = Math.floor(bit / bitmapBits);
            end = (number + 1) * bitmapBits;
            bitmap = new Uint8Array(bitmapBits / 8);
            this.#records.set(bitmapKey(ino, level, number), bitmap);
            made.push({ begin: number, end: number + 1 });
          }
          flipBit(bitmap, bit - end + bitmapBits);
        }
      }
      ranges = made;
    }
  }

  /**
   * Returns whether the file still has regions. It sets the bit on every level, so it also repairs
   * the bitmaps above the region.
   */
  note(ino: InodeNumber, index: number, isThere: boolean): boolean {
    let isSet = isThere;
    for (let level = 0, bit = index; level < bitmapLevelCount; level++) {
      const number = Math.floor(bit / bitmapBits);
      const key = bitmapKey(ino, level, number);
      const bitmap = this.#records.get(key) ?? new Uint8Array(bitmapBits / 8);
      const isChanged = hasBit(bitmap, bit % bitmapBits) !== isSet;
      if (isChanged) flipBit(bitmap, bit % bitmapBits);
      isSet ||= bitmap.some((byte) => byte !== 0);
      if (isChanged || !isSet) this.#records.set(key, isSet ? bitmap : null);
      bit = number;
    }
    return isSet;
  }

  /** Removes the bitmaps that cover a region, for a file that should have none. */
  removeStrays(ino: InodeNumber, index: number): void {
    for (let level = 0; level < bitmapLevelCount; level++) {
      const key = bitmapKey(ino, level, Math.floor(index / bitmapBits ** (level + 1)));
      if (this.#records.get(key) !== null) this.#records.set(key, null);
    }
  }

  find(ino: InodeNumber, search: RegionSearch): number[] {
    const found: number[] = [];
    this.#collect(ino, search, bitmapLevelCount - 1, 0, found);
    return found;
  }

  #collect(ino: InodeNumber, search: RegionSearch, level: number, number: number, found: number[]): void {
    const bitmap = this.#records.get(bitmapKey(ino, level, number));
    if (bitmap === null) return this.#noteDamage(`a bitmap of the regions of inode ${ino} is missing`);
    const base = number * bitmapBits;
    const first = Math.max(Math.floor(search.begin / bitmapBits ** level) - base, 0);
    const last = Math.min(Math.ceil(search.end / bitmapBits ** level) - base, bitmapBits) - 1;
    const step = search.isBackward ? -1 : 1;
    for (let bit = search.isBackward ? last : first; bit >= first && bit <= last && found.length < search.countMax; bit += step) {
      // Most bytes of a sparse file are zero. The search jumps to the far end of such a byte.
      if (bitmap[bit >>> 3] === 0) bit = search.isBackward ? bit & ~7 : bit | 7;
      else if (!hasBit(bitmap, bit)) continue;
      else if (level === 0) found.push(base + bit);
      else this.#collect(ino, search, level - 1, base + bit, found);
    }
    return undefined;
  }
}
