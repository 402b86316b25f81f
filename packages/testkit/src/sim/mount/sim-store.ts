/**
 * The ordered store of a simulated server: in memory, and it forgets at a crash what was not
 * flushed.
 *
 * Each write is there as a whole or not at all, and never without those before it, as in RocksDB:
 * of what was not flushed a crash leaves a first part that chance decides.
 */
import { MemoryKv } from "@cfs/namespace";
import type { ColdReads, KvEntry, KvKey, KvRange, KvSnapshot, KvWrite, SnapshotKv } from "@cfs/namespace";

import type { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";

const flushMeanUs = 400;
const loadMeanUs = 2_000;

export class SimStore {
  readonly #random: SimRandom;
  readonly #coldRandom: SimRandom;
  readonly #durable: Map<KvKey, Uint8Array> = new Map();
  /** Not flushed yet, oldest first. */
  #unflushed: (readonly KvWrite[])[] = [];
  /** Of all writes, how many are durable. */
  #durableCount = 0;
  /** Hears each write, and null for each flush. */
  onCall: ((batch: readonly KvWrite[] | null) => void) | null = null;

  constructor(random: SimRandom) {
    this.#random = random;
    this.#coldRandom = random.fork("cold");
  }

  /** The store as the current life of the process sees it. */
  open(process: SimProcess): SnapshotKv {
    const memory = new MemoryKv();
    // The durable part has no copies either. They would cost a fifth of the time of a large run.
    memory.keep = (value) => (Buffer.isBuffer(value) ? new Uint8Array(value.buffer, value.byteOffset, value.length) : value);
    memory.write([...this.#durable].map(([key, value]) => ({ key, value })));
    return new LifeKv(memory, {
      cold: this.#coldReads(process),
      written: (batch) => {
        this.onCall?.(batch);
        this.#unflushed.push(batch);
      },
      flush: async () => {
        this.onCall?.(null);
        const count = this.#durableCount + this.#unflushed.length;
        await new Promise<void>((resolve) => process.after(50 + this.#random.exponential(flushMeanUs), resolve));
        this.#settle(count);
      },
    });
  }

  /** In some lives, records are not in memory, so that the calls of mounts wait and pass others. */
  #coldReads(process: SimProcess): ColdReads | null {
    const random = this.#coldRandom;
    if (random.below(4) > 0) return null;
    return {
      isInMemory: () => random.below(2) === 0,
      load: () => new Promise((resolve) => process.after(50 + random.exponential(loadMeanUs), resolve)),
    };
  }

  /** The next crash keeps only what was flushed. */
  loseUnflushed(): void {
    this.#unflushed = [];
  }

  crash(): void {
    this.#settle(this.#durableCount + this.#random.below(this.#unflushed.length + 1));
    this.#unflushed = [];
  }

  #settle(count: number): void {
    for (const batch of this.#unflushed.splice(0, Math.max(0, count - this.#durableCount))) {
      this.#durableCount++;
      for (const { key, value } of batch) {
        if (value === null) this.#durable.delete(key);
        else this.#durable.set(key, value);
      }
    }
  }
}

interface LifeKvHost {
  readonly cold: ColdReads | null;
  written(batch: readonly KvWrite[]): void;
  flush(): Promise<void>;
}

class LifeKv implements SnapshotKv {
  readonly #memory: MemoryKv;
  readonly #host: LifeKvHost;

  constructor(memory: MemoryKv, host: LifeKvHost) {
    this.#memory = memory;
    this.#host = host;
  }

  get(key: KvKey): Uint8Array | null {
    return this.#memory.get(key);
  }

  /** The values are as old as they may be. */
  getMany(keys: readonly KvKey[]): Promise<(Uint8Array | null)[]> | null {
    if (this.#host.cold === null) return null;
    const values = keys.map((key) => this.#memory.get(key));
    return this.#host.cold.load(keys).then(() => values);
  }

  coldReads(): ColdReads | null {
    return this.#host.cold;
  }

  scan(range: KvRange): Promise<readonly KvEntry[]> {
    return this.#memory.scan(range);
  }

  write(batch: readonly KvWrite[]): void {
    this.#memory.write(batch);
    this.#host.written(batch);
  }

  flush(): Promise<void> {
    return this.#host.flush();
  }

  snapshot(): Promise<KvSnapshot> {
    return this.#memory.snapshot();
  }

  close(): Promise<void> {
    return this.#memory.close();
  }
}
