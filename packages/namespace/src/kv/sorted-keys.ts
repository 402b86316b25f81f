/**
 * A set of keys in order. It is a list of short pages, so no call works through all keys.
 *
 * Invariant: no page is empty, and all keys of a page come before those of the next page.
 */
import type { KvKey, KvRange } from "./ordered-kv.ts";

const keysPerPageMax = 512;

export class SortedKeys {
  #pages: KvKey[][] = [];

  /** The key must be new. */
  add(key: KvKey): void {
    const index = this.#pageIndexOf(key);
    const page = this.#pages[index];
    if (page === undefined) return void this.#pages.push([key]);
    page.splice(placeIn(page, key), 0, key);
    if (page.length > keysPerPageMax) this.#pages.splice(index + 1, 0, page.splice(keysPerPageMax / 2));
  }

  /** The key must be in the set. */
  delete(key: KvKey): void {
    const index = this.#pageIndexOf(key);
    const page = this.#pages[index] as KvKey[];
    page.splice(placeIn(page, key), 1);
    if (page.length === 0) this.#pages.splice(index, 1);
  }

  within({ begin, end, limit }: KvRange): KvKey[] {
    const keys: KvKey[] = [];
    for (let index = this.#pageIndexOf(begin); index < this.#pages.length; index++) {
      const page = this.#pages[index] as KvKey[];
      for (let at = placeIn(page, begin); at < page.length; at++) {
        const key = page[at] as KvKey;
        if (key >= end || keys.push(key) === limit) return keys;
      }
    }
    return keys;
  }

  get last(): KvKey | undefined {
    return this.#pages.at(-1)?.at(-1);
  }

  copy(): SortedKeys {
    const copy = new SortedKeys();
    copy.#pages = this.#pages.map((page) => [...page]);
    return copy;
  }

  /** The last page that does not begin behind the key, or else the first one. */
  #pageIndexOf(key: KvKey): number {
    let [low, high] = [0, this.#pages.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (((this.#pages[middle] as KvKey[])[0] as KvKey) <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

/** How many keys of the page come before this one. */
function placeIn(page: readonly KvKey[], key: KvKey): number {
  let [low, high] = [0, page.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((page[middle] as KvKey) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
