/**
 * A map for entries that come and go quickly, such as requests in flight.
 *
 * V8 replaces the table of a Map after every few deletes. Once a table is in the old generation,
 * all its successors are allocated there. These dead tables keep their values alive until the next
 * full collection. A new Map is young again, so this class copies its entries into one from time to
 * time.
 */

/** Deletes between two copies, beyond twice the size. So a delete copies half an entry at most. */
const deletesMin = 256;

export class ChurnMap<K, V> {
  #map: Map<K, V> = new Map();
  #deleteCount = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: K): V | undefined {
    return this.#map.get(key);
  }

  has(key: K): boolean {
    return this.#map.has(key);
  }

  set(key: K, value: V): void {
    this.#map.set(key, value);
  }

  delete(key: K): boolean {
    if (!this.#map.delete(key)) return false;
    if (++this.#deleteCount > deletesMin + 2 * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#deleteCount = 0;
    }
    return true;
  }

  clear(): void {
    this.#map = new Map();
  }

  /** A copy, in the order of insertion. */
  entries(): [K, V][] {
    return [...this.#map];
  }

  /** A copy, in the order of insertion. */
  values(): V[] {
    return [...this.#map.values()];
  }
}
