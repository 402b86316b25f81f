/** Keeps the bytes that were fetched last. Callers share a fetch that is under way. */

export class FetchCache<Key> {
  readonly #bytesMax: number;
  readonly #fetching = new Map<Key, Promise<Uint8Array>>();
  /** The one that was used last is the last. */
  readonly #kept = new Map<Key, Uint8Array>();
  #keptBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  async get(key: Key, fetch: () => Promise<Uint8Array>): Promise<Uint8Array> {
    const bytes = this.#kept.get(key) ?? (await this.#share(key, fetch));
    this.#forget(key);
    this.#kept.set(key, bytes);
    this.#keptBytes += bytes.length;
    while (this.#keptBytes > this.#bytesMax) this.#forget(this.#kept.keys().next().value as Key);
    return bytes;
  }

  #share(key: Key, fetch: () => Promise<Uint8Array>): Promise<Uint8Array> {
    const fetching = this.#fetching.get(key) ?? fetch().finally(() => this.#fetching.delete(key));
    this.#fetching.set(key, fetching);
    return fetching;
  }

  #forget(key: Key): void {
    this.#keptBytes -= this.#kept.get(key)?.length ?? 0;
    this.#kept.delete(key);
  }
}
