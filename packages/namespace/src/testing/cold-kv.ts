/** A store whose records can leave memory, and that tells who has waited for them. */
import { MemoryKv } from "../kv/memory-kv.ts";
import type { ColdReads, KvKey } from "../kv/ordered-kv.ts";

export class ColdKv extends MemoryKv {
  readonly #cold = new Set<KvKey>();
  /** Gets that would have held up the event loop. */
  readonly blocked: KvKey[] = [];
  /** The number of keys of each. */
  readonly loads: number[] = [];
  drive: () => Promise<void> = () => Promise.resolve();

  async evict(pattern: RegExp): Promise<void> {
    for (const { key } of await this.scan({ begin: "", end: "\xff", limit: 10_000 })) if (pattern.test(key)) this.#cold.add(key);
  }

  override get(key: KvKey): Uint8Array | null {
    if (this.#cold.delete(key)) this.blocked.push(key);
    return super.get(key);
  }

  coldReads(): ColdReads | null {
    const load = async (keys: readonly KvKey[]): Promise<void> => {
      this.loads.push(keys.length);
      await this.drive();
      for (const key of keys) this.#cold.delete(key);
    };
    return this.#cold.size === 0 ? null : { isInMemory: (key) => !this.#cold.has(key), load };
  }
}
