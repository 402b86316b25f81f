/**
 * The memory that the copies of one state share, and whether that state is cold: some of its reads
 * wait for a drive.
 *
 * The cache grows with the state, up to its share of the budget. RocksDB keeps the blocks of deleted
 * tables, so even a small state would fill any cache with time.
 */
import { smallBudget } from "@cfs/core";
import type { Budget, Clock } from "@cfs/core";
import { RocksCache } from "@cfs/native";

export interface StateLimits extends Pick<Budget, "stateCacheBytes" | "writeBufferBytes"> {
  /** For each copy. Default 256. */
  readonly openTablesMax?: number;
}

const cacheBytesMin = 8 << 20;
/** The tables that the smallest cache serves well enough, with the page cache behind it. */
const smallStateBytes = 16 << 20;
/** Blocks are compressed only in the tables. */
const cacheToTables = 3;
/** Only the read that finds the state cold holds up the event loop. So that happens this rarely. */
const coldMs = 30_000;

export class StateMemory {
  readonly limits: StateLimits;
  readonly cache: RocksCache = new RocksCache(cacheBytesMin);
  readonly #clock: Pick<Clock, "monotonicMs"> | null;
  readonly #copies = new Map<object, number>();
  #coldUntilMs: number | null = null;
  cacheCapacityBytes: number = cacheBytesMin;
  /** Of the largest copy. */
  tableBytes = 0;
  /** Reads that have waited for a drive; on a thread, a batch counts once. */
  readonly waitCounts = { loop: 0, thread: 0 };

  /** Without a clock the state never counts as cold. */
  constructor(clock: Pick<Clock, "monotonicMs"> | null = null, limits: StateLimits = smallBudget) {
    this.#clock = clock;
    this.limits = limits;
  }

  /** Null: the copy has closed. */
  noteTables(copy: object, tableBytes: number | null): void {
    if (tableBytes === null) this.#copies.delete(copy);
    else this.#copies.set(copy, tableBytes);
    this.tableBytes = Math.max(0, ...this.#copies.values());
    const wantedBytes = this.#copies.size === 0 ? 0 : Math.max(cacheBytesMin, cacheToTables * (this.tableBytes - smallStateBytes));
    const capacityBytes = Math.min(wantedBytes, this.limits.stateCacheBytes);
    if (capacityBytes !== this.cacheCapacityBytes) this.cache.resize((this.cacheCapacityBytes = capacityBytes));
  }

  noteWait(where: "loop" | "thread"): void {
    this.waitCounts[where]++;
    if (this.#clock !== null) this.#coldUntilMs = this.#clock.monotonicMs() + coldMs;
  }

  /** While it is false, the page cache answers, and that is quicker than the way to a thread. */
  get isCold(): boolean {
    if (this.#coldUntilMs === null || this.#clock === null) return false;
    if (this.#clock.monotonicMs() < this.#coldUntilMs) return true;
    this.#coldUntilMs = null;
    return false;
  }
}
