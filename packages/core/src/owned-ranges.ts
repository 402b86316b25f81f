/**
 * Who owns which bytes of one file. Ranges are half-open.
 *
 * They lie sorted in short blocks, so a change costs about the same with 4 owners as with 1,000.
 * Invariant: no two ranges overlap, those of one owner do not touch, and no block is empty.
 */
import { assert } from "./assert.ts";

interface OwnedRange<Owner> {
  readonly begin: number;
  readonly end: number;
  readonly owner: Owner;
}

const blockLengthMax = 256;

export class OwnedRanges<Owner> {
  readonly #blocks: OwnedRange<Owner>[][] = [];
  readonly #byOwner: Map<Owner, Set<OwnedRange<Owner>>> = new Map();

  countOf(owner: Owner): number {
    return this.#byOwner.get(owner)?.size ?? 0;
  }

  /** An owner comes once for each of its ranges there. */
  ownersIn(begin: number, end: number): Owner[] {
    return this.#overlapping(begin, end).map(({ owner }) => owner);
  }

  covers(owner: Owner, begin: number, end: number): boolean {
    const [range] = this.#overlapping(begin, begin + 1);
    return range !== undefined && range.owner === owner && range.end >= end;
  }

  /** False if another owner has some of the bytes. Then nothing changes. */
  tryAdd(owner: Owner, begin: number, end: number): boolean {
    assert(begin < end, "a range has bytes");
    const near = this.#overlapping(begin - 1, end + 1);
    if (near.some((range) => range.owner !== owner && range.begin < end && range.end > begin)) return false;
    const own = near.filter((range) => range.owner === owner);
    for (const range of own) this.#remove(range);
    this.#insert({ begin: Math.min(begin, own[0]?.begin ?? begin), end: Math.max(end, own.at(-1)?.end ?? end), owner });
    return true;
  }

  drop(owner: Owner): void {
    for (const range of this.#byOwner.get(owner) ?? []) this.#remove(range);
    this.#byOwner.delete(owner);
  }

  /** The place of the first range that ends behind the offset, or the end of the last block. */
  #placeOf(offset: number): [blockIndex: number, index: number] {
    const found = firstIndex(this.#blocks, (block) => (block.at(-1)?.end ?? 0) > offset);
    const blockIndex = Math.max(0, Math.min(found, this.#blocks.length - 1));
    return [blockIndex, firstIndex(this.#blocks[blockIndex] ?? [], ({ end }) => end > offset)];
  }

  #overlapping(begin: number, end: number): OwnedRange<Owner>[] {
    const found: OwnedRange<Owner>[] = [];
    for (let [blockIndex, index] = this.#placeOf(begin); blockIndex < this.#blocks.length; blockIndex++, index = 0) {
      const block = this.#blocks[blockIndex] ?? [];
      for (let range = block[index]; range !== undefined; range = block[++index]) {
        if (range.begin >= end) return found;
        found.push(range);
      }
    }
    return found;
  }

  #insert(range: OwnedRange<Owner>): void {
    const [blockIndex, index] = this.#placeOf(range.begin);
    const block = (this.#blocks[blockIndex] ??= []);
    block.splice(index, 0, range);
    if (block.length > blockLengthMax) this.#blocks.splice(blockIndex + 1, 0, block.splice(blockLengthMax / 2));
    this.#byOwner.set(range.owner, (this.#byOwner.get(range.owner) ?? new Set<OwnedRange<Owner>>()).add(range));
  }

  #remove(range: OwnedRange<Owner>): void {
    const [blockIndex, index] = this.#placeOf(range.begin);
    const block = this.#blocks[blockIndex] ?? [];
    assert(block[index] === range, "a range is where its offset says");
    block.splice(index, 1);
    if (block.length === 0) this.#blocks.splice(blockIndex, 1);
    this.#byOwner.get(range.owner)?.delete(range);
  }
}

/** `holds` is false up to some item, and true from there on. */
function firstIndex<Item>(items: readonly Item[], holds: (item: Item) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(items[middle] as Item)) high = middle;
    else low = middle + 1;
  }
  return low;
}
