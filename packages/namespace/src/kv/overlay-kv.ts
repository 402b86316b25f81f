/** A store over records that must not change: its own writes stay in memory, and hide those. */
import { CfsError } from "@cfs/core";
import { MemoryKv } from "./memory-kv.ts";
import type { KvEntry, KvKey, KvRange, KvReader, KvSnapshot, KvWrite, SnapshotKv } from "./ordered-kv.ts";

export class OverlayKv implements SnapshotKv {
  readonly #below: KvReader;
  #own = new MemoryKv();
  #hidden = new Set<KvKey>();

  constructor(below: KvReader) {
    this.#below = below;
  }

  get(key: KvKey): Uint8Array | null {
    return (this.#hidden.has(key) ? this.#own : this.#below).get(key);
  }

  /** The same writes over another reader of the same records. */
  over(below: KvReader): OverlayKv {
    const other = new OverlayKv(below);
    [other.#own, other.#hidden] = [this.#own, this.#hidden];
    return other;
  }

  async scan({ begin, end, limit }: KvRange): Promise<readonly KvEntry[]> {
    const found: KvEntry[] = [];
    for (let from = begin; found.length < limit;) {
      const page = await this.#below.scan({ begin: from, end, limit });
      found.push(...page.filter(({ key }) => !this.#hidden.has(key)));
      if (page.length < limit) break;
      from = `${page.at(-1)?.key}\0`;
    }
    found.push(...(await this.#own.scan({ begin, end, limit })));
    return found.sort((one, other) => (one.key < other.key ? -1 : 1)).slice(0, limit);
  }

  write(batch: readonly KvWrite[]): void {
    for (const { key } of batch) this.#hidden.add(key);
    this.#own.write(batch);
  }

  flush(): Promise<void> {
    return Promise.resolve();
  }

  snapshot(): Promise<KvSnapshot> {
    return Promise.reject(new CfsError("NOT_SUPPORTED", "an overlay has no snapshots"));
  }

  close(): Promise<void> {
    return this.#own.close();
  }
}
