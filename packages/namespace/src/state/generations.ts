/**
 * The bound of clean records in one cache, or in the caches of several states together: a state
 * that is used much may have the room of the others.
 *
 * Eviction by two generations: what is used moves to the young one. When all young ones together
 * reach half of the capacity, they become the old ones, and what is left in the old ones goes. As
 * good as LRU here, without a list to keep up on every read.
 */
export interface GenerationMember {
  /** The old generation goes, and the young one takes its place. True: the cache is empty now. */
  age(): boolean;
}

export class Generations {
  readonly #sizeNow: () => number;
  readonly #members: Set<GenerationMember> = new Set();
  #generationMax: number;
  #youngCount = 0;

  /** `capacity`: clean records kept at most, 2 or more. Each generation asks for its `scale`. */
  constructor(capacity: number, scale: () => number = () => 1) {
    this.#sizeNow = () => Math.max(1, Math.floor((scale() * capacity) / 2));
    this.#generationMax = this.#sizeNow();
  }

  /** The young generation of the cache has grown by one record. */
  grew(member: GenerationMember): void {
    this.#members.add(member);
    if (++this.#youngCount < this.#generationMax) return;
    this.#youngCount = 0;
    this.#generationMax = this.#sizeNow();
    for (const one of this.#members) if (one.age()) this.#members.delete(one);
  }
}

export type CacheCapacity = number | Generations;

export function generationsOf(capacity: CacheCapacity): Generations {
  return typeof capacity === "number" ? new Generations(capacity) : capacity;
}
