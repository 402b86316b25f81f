/**
 * The chunks of one image, by their index. A copy shares its pages with the original, until one of
 * them changes a page. So the map of a snapshot takes memory only for what has changed since.
 *
 * Invariant: a page that two maps have never changes, and no page is empty.
 */
type Page<C> = Map<number, C>;

const chunksPerPage = 64;
const pageOf = (index: number): number => Math.floor(index / chunksPerPage);

export class ChunkMap<C> {
  #pages = new Map<number, Page<C>>();
  /** No other map has these pages. */
  readonly #ownPages = new Set<Page<C>>();

  /** For each map: an earlier one that differs little from it, or null. */
  static basesOf<C>(maps: readonly ChunkMap<C>[]): (number | null)[] {
    const lastUsers = new Map<Page<C>, number>();
    return maps.map((map, position) => {
      const sharedCounts = new Map<number, number>();
      for (const page of map.#pages.values()) {
        const user = lastUsers.get(page);
        if (user !== undefined) sharedCounts.set(user, (sharedCounts.get(user) ?? 0) + 1);
        lastUsers.set(page, position);
      }
      let [base, gainMax]: [number | null, number] = [null, 0];
      for (const [user, count] of sharedCounts) {
        const gain = count - Math.max(0, (maps[user] as ChunkMap<C>).pageCount - map.pageCount);
        if (gain > gainMax) [base, gainMax] = [user, gain];
      }
      return base;
    });
  }

  /** Visits each page once. A chunk can be in several pages. */
  static *valuesOf<C>(maps: readonly ChunkMap<C>[]): Iterable<C> {
    const pages = new Set<Page<C>>();
    for (const map of maps) for (const page of map.#pages.values()) pages.add(page);
    for (const page of pages) yield* page.values();
  }

  get pageCount(): number {
    return this.#pages.size;
  }

  get(index: number): C | undefined {
    return this.#pages.get(pageOf(index))?.get(index);
  }

  /** Null removes the chunk. */
  set(index: number, chunk: C | null): void {
    const number = pageOf(index);
    let page = this.#pages.get(number);
    if (page === undefined || !this.#ownPages.has(page)) {
      page = new Map(page);
      this.#pages.set(number, page);
      this.#ownPages.add(page);
    }
    if (chunk === null) page.delete(index);
    else page.set(index, chunk);
    if (page.size > 0) return;
    this.#pages.delete(number);
    this.#ownPages.delete(page);
  }

  forEach(visit: (chunk: C) => void): void {
    for (const page of this.#pages.values()) for (const chunk of page.values()) visit(chunk);
  }

  copy(): ChunkMap<C> {
    const copy = new ChunkMap<C>();
    copy.#pages = new Map(this.#pages);
    this.#ownPages.clear();
    return copy;
  }

  clear(): void {
    this.#pages.clear();
    this.#ownPages.clear();
  }

  /** The calls of `set` that turn `base` into this map. */
  changesSince(base: ChunkMap<C>): [index: number, chunk: C | null][] {
    const changes: [number, C | null][] = [];
    for (const [number, page] of this.#pages) {
      const old = base.#pages.get(number);
      if (old !== page) for (const [index, chunk] of page) if (old?.get(index) !== chunk) changes.push([index, chunk]);
    }
    for (const [number, old] of base.#pages) {
      const page = this.#pages.get(number);
      if (old !== page) for (const index of old.keys()) if (page?.has(index) !== true) changes.push([index, null]);
    }
    return changes;
  }
}
