/** A map that keeps at most `sizeMax` entries, and at least the half that was used last. */
export class RecentMap<Key, Value> {
  /** Whether the map has ever dropped entries at its limit. */
  hasDropped = false;
  readonly #sizeMax: number;
  #young = new Map<Key, Value>();
  #old = new Map<Key, Value>();

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get(key: Key): Value | undefined {
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const old = this.#old.get(key);
    return old === undefined ? undefined : this.set(key, old);
  }

  set(key: Key, value: Value): Value {
    if (2 * this.#young.size >= this.#sizeMax) {
      this.hasDropped ||= this.#old.size > 0;
      this.#old = this.#young;
      this.#young = new Map();
    }
    this.#young.set(key, value);
    return value;
  }

  delete(key: Key): void {
    this.#young.delete(key);
    this.#old.delete(key);
  }
}
