/**
 * Brings records into memory before they are needed, so that the event loop waits for no drive.
 *
 * The reads run as a rehearsal, which stops at the first record that is not in memory. The missing
 * records of all items are loaded together, and the rehearsal runs again, now one step further.
 *
 * Invariant: a prefetch changes no result, and never fails. The real read reports any error.
 */
import type { ColdReads, KvKey, KvReader, OrderedKv } from "./ordered-kv.ts";

/** Reads that depend on each other, for one item. Further ones wait on the event loop. */
const roundsMax = 16;
/** Made once, because a stack trace costs more than a read. */
const notInMemory = new Error("a rehearsal needs a record that is not in memory");

interface Rehearsal {
  readonly cold: ColdReads;
  readonly loaded: Set<KvKey>;
  readonly missing: Set<KvKey>;
}

function load(cold: ColdReads, keys: readonly KvKey[]): Promise<void> {
  return cold.load(keys).catch(() => undefined);
}

/** Null when there is nothing to wait for. */
export function prefetchKeys(kv: Pick<KvReader, "coldReads">, keys: readonly KvKey[]): Promise<void> | null {
  const cold = kv.coldReads?.() ?? null;
  return cold === null || keys.length === 0 ? null : load(cold, keys);
}

/** A cache waits for the stored bytes of these keys. */
export interface Fill {
  readonly keys: readonly KvKey[];
  /** It must be called once, with a value for each key or with none. */
  end(values: readonly (Uint8Array | null)[]): void;
}

/** For keys that are known ahead. They need no rehearsal, and each is read once. */
export function fillCache(kv: Pick<KvReader, "getMany">, fill: Fill | null): Promise<void> | null {
  if (fill === null) return null;
  const reading = kv.getMany?.(fill.keys) ?? null;
  if (reading !== null) return reading.catch(() => []).then((values) => fill.end(values));
  fill.end([]);
  return null;
}

/** One prefetch after the other. Null when none has to wait. */
export function inSteps(...steps: readonly (() => Promise<unknown> | null)[]): Promise<unknown> | null {
  for (const [at, step] of steps.entries()) {
    const loading = step();
    if (loading !== null) return loading.then(() => inSteps(...steps.slice(at + 1)));
  }
  return null;
}

export class Prefetcher {
  /** The store, for all reads that can be rehearsed. */
  readonly kv: OrderedKv;
  #rehearsal: Rehearsal | null = null;
  #gathering: { readonly keys: Set<KvKey>; readonly loaded: Promise<void> } | null = null;

  constructor(store: OrderedKv) {
    this.kv = {
      get: (key) => {
        if (this.#rehearsal !== null) mustBeInMemory(this.#rehearsal, key);
        return store.get(key);
      },
      getMany: (keys) => store.getMany?.(keys) ?? null,
      coldReads: () => store.coldReads?.() ?? null,
      scan: (range) => store.scan(range),
      write: (batch) => store.write(batch),
      flush: (options) => store.flush(options),
      close: () => store.close(),
    };
  }

  get isCold(): boolean {
    return (this.kv.coldReads?.() ?? null) !== null;
  }

  /** Null when there is nothing to wait for. `read` may run several times, or never. */
  run<Item>(items: Iterable<Item>, read: (item: Item) => unknown): Promise<void> | null {
    const cold = this.kv.coldReads?.() ?? null;
    if (cold === null) return null;
    const rehearsal = { cold, loaded: new Set<KvKey>(), missing: new Set<KvKey>() };
    const stopped = this.#rehearse(rehearsal, [...items], read);
    return stopped.length === 0 ? null : this.#loadFor(rehearsal, stopped, read);
  }

  /** A look at a follower can make it apply entries, and those must not stop in the middle. */
  endRehearsal(): void {
    this.#rehearsal = null;
  }

  async #loadFor<Item>(rehearsal: Rehearsal, items: readonly Item[], read: (item: Item) => unknown): Promise<void> {
    const { cold, loaded, missing } = rehearsal;
    for (let round = 0, left = items; left.length > 0 && round < roundsMax; round++) {
      await this.#loadTogether(cold, missing);
      for (const key of missing) loaded.add(key);
      missing.clear();
      left = this.#rehearse(rehearsal, left, read);
    }
  }

  /** Commands that come together miss the same blocks, and each way to a thread is costly. */
  #loadTogether(cold: ColdReads, missing: ReadonlySet<KvKey>): Promise<void> {
    if (this.#gathering === null) {
      const keys = new Set<KvKey>();
      const loaded = Promise.resolve().then(() => {
        this.#gathering = null;
        return load(cold, [...keys]);
      });
      this.#gathering = { keys, loaded };
    }
    for (const key of missing) this.#gathering.keys.add(key);
    return this.#gathering.loaded;
  }

  /** Returns the items that lack a record. */
  #rehearse<Item>(rehearsal: Rehearsal, items: readonly Item[], read: (item: Item) => unknown): Item[] {
    return items.filter((item) => {
      this.#rehearsal = rehearsal;
      try {
        read(item);
        return false;
      } catch (reason) {
        return reason === notInMemory;
      } finally {
        this.#rehearsal = null;
      }
    });
  }
}

function mustBeInMemory({ cold, loaded, missing }: Rehearsal, key: KvKey): void {
  if (loaded.has(key) || cold.isInMemory(key)) return;
  missing.add(key);
  throw notInMemory;
}
