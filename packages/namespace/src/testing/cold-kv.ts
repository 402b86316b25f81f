/** A store whose records can leave memory, and that tells who has waited for them. */
import { MemoryKv } from "../kv/memory-kv.ts";
import type { ColdReads, KvEntry, KvKey, KvRange } from "../kv/ordered-kv.ts";

export class ColdKv extends MemoryKv {
  readonly #cold = new Set<KvKey>();
  /** Gets that would have held up the event loop. */
  readonly blocked: KvKey[] = [];
  /** The number of keys of each. */
  readonly loads: number[] = [];
  /** The keys of all point reads and looks into memory, and the first key of each scan. */
  readonly asked: { readonly reads: KvKey[]; readonly scans: KvKey[] } = { reads: [], scans: [] };
  drive: () => Promise<void> = () => Promise.resolve();

  async evict(pattern: RegExp): Promise<void> {
    for (const { key } of await super.scan({ begin: "", end: "\xff", limit: 10_000 })) if (pattern.test(key)) this.#cold.add(key);
  }

  override get(key: KvKey): Uint8Array | null {
    this.asked.reads.push(key);
    if (this.#cold.delete(key)) this.blocked.push(key);
    return super.get(key);
  }

  override scan(range: KvRange): Promise<readonly KvEntry[]> {
    this.asked.scans.push(range.begin);
    return super.scan(range);
  }

  /** The values are those from before the wait. */
  getMany(keys: readonly KvKey[]): Promise<(Uint8Array | null)[]> | null {
    if (this.#cold.size === 0) return null;
    const values = keys.map((key) => super.get(key));
    return this.#load(keys).then(() => values);
  }

  coldReads(): ColdReads | null {
    const isInMemory = (key: KvKey): boolean => {
      this.asked.reads.push(key);
      return !this.#cold.has(key);
    };
    return this.#cold.size === 0 ? null : { isInMemory, load: (keys) => this.#load(keys) };
  }

  async #load(keys: readonly KvKey[]): Promise<void> {
    this.asked.reads.push(...keys);
    this.loads.push(keys.length);
    await this.drive();
    for (const key of keys) this.#cold.delete(key);
  }
}
