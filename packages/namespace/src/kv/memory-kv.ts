/**
 * An ordered key-value store in memory: for tests, simulation, and volumes that need not outlive their process.
 *
 * Values are copied on the way in, so that no large buffer stays alive.
 */
import { assert, CfsError } from "@cfs/core";
import type { KvEntry, KvKey, KvRange, KvSnapshot, KvWrite, SnapshotKv } from "./ordered-kv.ts";
import { SortedKeys } from "./sorted-keys.ts";

export const scanLimitMax = 10_000;

export class MemoryKv implements SnapshotKv {
  #values = new Map<KvKey, Uint8Array>();
  #keys = new SortedKeys();
  #isClosed = false;
  /** Makes what the store keeps of a written value. */
  keep = (value: Uint8Array): Uint8Array => Uint8Array.from(value);

  get size(): number {
    return this.#values.size;
  }

  #mustBeOpen(): void {
    if (this.#isClosed) throw new CfsError("BAD_HANDLE", "the key-value store is closed");
  }

  get(key: KvKey): Uint8Array | null {
    this.#mustBeOpen();
    return this.#values.get(key) ?? null;
  }

  write(batch: readonly KvWrite[]): void {
    this.#mustBeOpen();
    for (const { key, value } of batch) {
      if (value === null) this.#delete(key);
      else this.#set(key, value);
    }
  }

  #set(key: KvKey, value: Uint8Array): void {
    if (!this.#values.has(key)) this.#keys.add(key);
    this.#values.set(key, this.keep(value));
  }

  #delete(key: KvKey): void {
    if (this.#values.delete(key)) this.#keys.delete(key);
  }

  async scan(range: KvRange): Promise<readonly KvEntry[]> {
    this.#mustBeOpen();
    assert(range.limit >= 1 && range.limit <= scanLimitMax, "a scan asks for 1 to 10,000 entries");
    return this.#keys.within(range).map((key) => ({ key, value: this.#values.get(key) as Uint8Array }));
  }

  async flush(_options: { sync: boolean }): Promise<void> {
    this.#mustBeOpen();
  }

  async snapshot(): Promise<KvSnapshot> {
    this.#mustBeOpen();
    const copy = new MemoryKv();
    copy.#values = new Map(this.#values);
    copy.#keys = this.#keys.copy();
    return copy;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
