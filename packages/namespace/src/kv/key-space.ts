/**
 * A part of an ordered key-value store as a store of its own: all its keys begin with one prefix.
 * Shards of a node share a store like this.
 *
 * The store belongs to whoever opened it: closing a key space leaves it open.
 */
import type { ColdReads, KvEntry, KvKey, KvRange, KvReader, KvSnapshot, KvWrite, SnapshotKv } from "./ordered-kv.ts";

export class KeySpace implements SnapshotKv {
  readonly #kv: SnapshotKv;
  readonly #prefix: KvKey;

  constructor(kv: SnapshotKv, prefix: KvKey) {
    this.#kv = kv;
    this.#prefix = prefix;
  }

  get(key: KvKey): Uint8Array | null {
    this.#kv.onRead?.(1);
    return this.#kv.get(this.#prefix + key);
  }

  getMany(keys: readonly KvKey[]): Promise<readonly (Uint8Array | null)[]> | null {
    const reading = this.#kv.getMany?.(keys.map((key) => this.#prefix + key)) ?? null;
    if (reading !== null) this.#kv.onRead?.(keys.length);
    return reading;
  }

  coldReads(): ColdReads | null {
    const cold = this.#kv.coldReads?.() ?? null;
    return cold && coldReadsBelow(cold, this.#prefix);
  }

  scan(range: KvRange): Promise<readonly KvEntry[]> {
    return scanBelow(this.#kv, this.#prefix, range, this.#kv.onRead);
  }

  write(batch: readonly KvWrite[]): void {
    this.#kv.write(batch.map(({ key, value }) => ({ key: this.#prefix + key, value })));
  }

  flush(options: { sync: boolean }): Promise<void> {
    return this.#kv.flush(options);
  }

  async snapshot(): Promise<KvSnapshot> {
    const snapshot = snapshotBelow(await this.#kv.snapshot(), this.#prefix, this.#kv.onRead);
    // Nearly all its records lie in the same blocks as the present ones.
    return { ...snapshot, coldReads: () => this.coldReads() };
  }

  async close(): Promise<void> {
    // The store is its owner's.
  }
}

/** The part of a snapshot whose keys begin with `prefix`; it is closed with the part. */
export function snapshotBelow(snapshot: KvSnapshot, prefix: KvKey, onRead: SnapshotKv["onRead"]): KvSnapshot {
  const packed = snapshot.packed?.bind(snapshot);
  return {
    ...(packed && {
      packed: async (below, ...rest) => {
        const page = await packed(prefix + below, ...rest);
        onRead?.(page.count);
        return page;
      },
    }),
    get: (key) => {
      onRead?.(1);
      return snapshot.get(prefix + key);
    },
    scan: (range) => scanBelow(snapshot, prefix, range, onRead),
    close: () => snapshot.close(),
    [Symbol.asyncDispose]: () => snapshot.close(),
  };
}

function coldReadsBelow(cold: ColdReads, prefix: KvKey): ColdReads {
  return { isInMemory: (key) => cold.isInMemory(prefix + key), load: (keys) => cold.load(keys.map((key) => prefix + key)) };
}

async function scanBelow(
  kv: Pick<KvReader, "scan">,
  prefix: KvKey,
  range: KvRange,
  onRead: SnapshotKv["onRead"],
): Promise<readonly KvEntry[]> {
  const entries = await kv.scan({ ...range, begin: prefix + range.begin, end: prefix + range.end });
  onRead?.(entries.length);
  return entries.map(({ key, value }) => ({ key: key.slice(prefix.length), value }));
}
