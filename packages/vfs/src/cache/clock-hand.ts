/**
 * The hand of a clock cache (second chance). It points at the first entry of a Map, and an entry
 * that stays moves to the end.
 *
 * Why not least recently used: moving an entry at every touch costs more than the touch; a mark on
 * the record is free.
 * Invariant: no iterator outlives a sweep. In V8 an iterator that rests keeps all tables that its
 * Map has had since then, and so every entry that was deleted or cleared.
 */
/** Past this share of its budget a cache evicts what is in use, too. */
export const overflowShare = 1.5;

export class ClockHand<T> {
  readonly #map: Map<unknown, T>;

  constructor(map: Map<unknown, T>) {
    this.#map = map;
  }

  /**
   * Lets `evict` have entries until `isEnough`, one round at most. True when it was enough.
   *
   * Why one round: what is used at its beginning loses its mark and nothing more, so a step that
   * fetched a record finds it when it runs again, however full the cache is of what cannot go.
   */
  sweep(isEnough: () => boolean, evict: (entry: T) => void): boolean {
    let left = this.#map.size;
    for (const [key, entry] of this.#map) {
      if (left-- === 0 || isEnough()) break;
      evict(entry);
      if (this.#map.delete(key)) this.#map.set(key, entry);
    }
    return isEnough();
  }
}
