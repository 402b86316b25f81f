/**
 * Decoded records of one kind over the key-value store: a bounded cache of clean ones, and the dirty ones until they are written.
 *
 * Invariant: a dirty record is never evicted; a clean one equals what the store holds. `null` means known not to exist.
 */
import { CfsError } from "@cfs/core";
import type { KvKey, KvWrite, OrderedKv } from "../kv/ordered-kv.ts";
import type { Fill } from "../kv/prefetch.ts";
import { generationsOf } from "./generations.ts";
import type { CacheCapacity, GenerationMember, Generations } from "./generations.ts";

export interface RecordKind<K, V> {
  readonly keyOf: (key: K) => KvKey;
  readonly encode: (value: V) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => V;
}

/** There is no record of a kind while both numbers are equal. */
export interface Emptiness {
  /** How often a record was set. */
  setCount: number;
  /** The `setCount` at the start of the last scan that found no record. */
  emptyAt: number;
}

export class RecordCache<K, V> implements GenerationMember {
  readonly #kv: Pick<OrderedKv, "get">;
  readonly #kind: RecordKind<K, V>;
  readonly #generations: Generations;
  // Null while empty. A server has 17,000 caches, and their empty maps would take 10 MB.
  #dirty: Map<K, V | null> | null = null;
  #young: Map<K, V | null> | null = null;
  #old: Map<K, V | null> | null = null;
  /** For each fill under way, the keys that nobody has set since it began. */
  #fills: Set<Set<K>> | null = null;
  readonly emptiness: Emptiness = { setCount: 0, emptyAt: -1 };

  constructor(kv: Pick<OrderedKv, "get">, kind: RecordKind<K, V>, capacity: CacheCapacity) {
    this.#kv = kv;
    this.#kind = kind;
    this.#generations = generationsOf(capacity);
  }

  get dirtyCount(): number {
    return this.#dirty?.size ?? 0;
  }

  get cleanCount(): number {
    return (this.#young?.size ?? 0) + (this.#old?.size ?? 0);
  }

  get(key: K): V | null {
    let value = this.cached(key);
    if (value !== undefined) return value;
    const bytes = this.#kv.get(this.#kind.keyOf(key));
    value = bytes === null ? null : this.#kind.decode(bytes);
    this.#keep(key, value);
    return value;
  }

  /** As `get`, but undefined where the store would be asked. */
  cached(key: K): V | null | undefined {
    let value = this.#dirty?.get(key);
    if (value !== undefined) return value;
    value = this.#young?.get(key);
    if (value !== undefined) return value;
    value = this.#old?.get(key);
    if (value !== undefined) this.#keep(key, value);
    return value;
  }

  /** For those of the records that the cache lacks. Null: it has all. */
  beginFill(keys: readonly K[]): Fill | null {
    const missing = keys.filter((key) => this.cached(key) === undefined);
    if (missing.length === 0) return null;
    // A record that is set meanwhile can be written and evicted before its older bytes come.
    const unchanged = new Set(missing);
    (this.#fills ??= new Set()).add(unchanged);
    return { keys: missing.map(this.#kind.keyOf), end: (values) => this.#endFill(missing, unchanged, values) };
  }

  #endFill(keys: readonly K[], unchanged: Set<K>, values: readonly (Uint8Array | null)[]): void {
    this.#fills?.delete(unchanged);
    if (this.#fills?.size === 0) this.#fills = null;
    values.forEach((bytes, at) => {
      const key = keys[at] as K;
      // Whoever has read it meanwhile may hold that object.
      if (!unchanged.has(key) || this.cached(key) !== undefined) return;
      try {
        this.#keep(key, bytes === null ? null : this.#kind.decode(bytes));
      } catch (reason) {
        // `get` reports a damaged record.
        if (!(reason instanceof CfsError)) throw reason;
      }
    });
  }

  /** As `get`, but the cache stays as it is. */
  peek(key: K): V | null {
    const known = (this.#dirty?.has(key) === true ? this.#dirty : this.#young)?.get(key);
    if (known !== undefined) return known;
    const bytes = this.#kv.get(this.#kind.keyOf(key));
    return bytes === null ? null : this.#kind.decode(bytes);
  }

  #keep(key: K, value: V | null): void {
    this.#young ??= new Map();
    const before = this.#young.size;
    this.#young.set(key, value);
    if (this.#young.size > before) this.#generations.grew(this);
  }

  age(): boolean {
    this.#old = this.#young;
    this.#young = null;
    return this.#old === null;
  }

  /** From now until the next drain the value is dirty; null deletes. */
  set(key: K, value: V | null): void {
    (this.#dirty ??= new Map()).set(key, value);
    this.emptiness.setCount++;
    if (this.#fills !== null) for (const unchanged of this.#fills) unchanged.delete(key);
  }

  /** Appends all dirty records to `batch`; they are clean afterwards, so the batch must be written before the next read. */
  drain(batch: KvWrite[]): void {
    if (this.#dirty === null) return;
    const { keyOf, encode } = this.#kind;
    for (const [key, value] of this.#dirty) batch.push({ key: keyOf(key), value: value === null ? null : encode(value) });
    const drained = this.#dirty;
    this.#dirty = null;
    for (const [key, value] of drained) this.#keep(key, value);
  }

  /** Dirty records whose keys lie in [begin, end), in no order. */
  dirtyBetween(begin: KvKey, end: KvKey): KvWrite[] {
    const found: KvWrite[] = [];
    for (const [id, value] of this.#dirty ?? []) {
      const key = this.#kind.keyOf(id);
      if (key >= begin && key < end) found.push({ key, value: value === null ? null : this.#kind.encode(value) });
    }
    return found;
  }
}
