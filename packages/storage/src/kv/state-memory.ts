/**
 * The memory that the copies of one state share, and whether that state is cold: some of its reads
 * wait for a drive.
 *
 * The caches grow with the state, up to their share of the budget. RocksDB keeps the blocks of
 * deleted tables, so even a small state would fill any cache with time. Each copy has its own: in a
 * common one, an intact table would hide the damage of a file that was copied from it.
 *
 * A point read always enters the cache. So while a background pass reads, the cache may only be a
 * little larger than the other reads have made it.
 */
import { smallBudget } from "@cfs/core";
import type { Budget, Clock } from "@cfs/core";
import type { RocksCache } from "@cfs/native";

export interface StateLimits extends Pick<Budget, "stateCacheBytes" | "writeBufferBytes"> {
  /** For each copy. Default 256. */
  readonly openTablesMax?: number;
  /** Descriptors that are kept for each copy, so that it can open all its tables. Default 0. */
  readonly spareTables?: number;
  /** Whether the present code is a pass over many records. Default: never. */
  readonly isInPass?: () => boolean;
}

export const cacheBytesMin: number = 8 << 20;
/** In a row, of other copies. Fewer only stand in for a damaged block. */
const strayReadsMax = 1000;
/** The tables that the smallest cache serves well enough, with the page cache behind it. */
const smallStateBytes = 16 << 20;
/** Blocks are compressed only in the tables. */
const cacheToTables = 3;
/** Two or three seeks. Rehearsals would cost the event loop more than shorter waits do. */
const waitedMsPerSecondMax = 20;
/** Only the reads that find the state cold hold up the event loop. So that happens this rarely. */
const coldMs = 30_000;
/** Of the budget for the caches: what passes may add to them. */
const passShare = 1 / 8;

export class StateMemory {
  readonly limits: StateLimits;
  readonly #clock: Pick<Clock, "monotonicMs"> | null;
  readonly #copies = new Map<RocksCache, number>();
  /** The copy that is read has most of the memory. */
  #reader: RocksCache | null = null;
  #strayCount = 0;
  /** Of the reader's cache: its limit, its growth outside of passes, and its size after one. */
  #use = { bytesMax: 0, grownBytes: 0, afterPassBytes: 0 };
  #isInPass = false;
  readonly #passBytes: number;
  #recent = { sinceMs: -Infinity, waitedMs: 0 };
  #coldUntilMs: number | null = null;
  /** Of the largest copy. */
  tableBytes = 0;
  /** Reads that have waited for a drive; on a thread, a batch counts once. */
  readonly waitCounts = { loop: 0, thread: 0 };

  /** Without a clock the state never counts as cold. */
  constructor(clock: Pick<Clock, "monotonicMs"> | null = null, limits: StateLimits = smallBudget) {
    this.#clock = clock;
    this.limits = limits;
    this.#passBytes = Math.max(cacheBytesMin, Math.floor(passShare * limits.stateCacheBytes));
  }

  get cacheUsedBytes(): number {
    return [...this.#copies.keys()].reduce((sum, cache) => sum + cache.usedBytes, 0);
  }

  /** A copy is known by its cache. Null: it has closed. */
  noteTables(cache: RocksCache, tableBytes: number | null): void {
    if (tableBytes === this.#copies.get(cache)) return;
    if (tableBytes !== null) this.#copies.set(cache, tableBytes);
    else if (this.#copies.delete(cache)) cache.resize(0);
    if (this.#reader !== null && !this.#copies.has(this.#reader)) this.#reader = null;
    this.tableBytes = Math.max(0, ...this.#copies.values());
    this.#divide();
  }

  noteRead(cache: RocksCache): void {
    if (cache !== this.#reader) {
      if (this.#reader !== null && ++this.#strayCount < strayReadsMax) return;
      this.#reader = cache;
      this.#use = { bytesMax: 0, grownBytes: 0, afterPassBytes: 0 };
      this.#divide();
    }
    this.#strayCount = 0;
    this.noteCaller();
  }

  /** Before each read that can fill a cache. */
  noteCaller(): void {
    const reader = this.#reader;
    const use = this.#use;
    if (reader === null || use.grownBytes + this.#passBytes >= use.bytesMax) return;
    if (this.#isInPass === (this.limits.isInPass?.() ?? false)) return;
    this.#isInPass = !this.#isInPass;
    if (this.#isInPass) use.grownBytes += Math.max(0, reader.usedBytes - use.afterPassBytes);
    else use.afterPassBytes = reader.usedBytes;
    reader.resize(this.#readerBytes);
  }

  get #readerBytes(): number {
    return Math.min(this.#use.bytesMax, this.#isInPass ? this.#use.grownBytes + this.#passBytes : Infinity);
  }

  /** The writes of the other copies look up keys too. */
  #divide(): void {
    const wantedBytes = Math.max(smallBudget.stateCacheBytes, cacheToTables * (this.tableBytes - smallStateBytes));
    const totalBytes = Math.min(wantedBytes, this.limits.stateCacheBytes);
    const otherCount = Math.max(2, this.#copies.size - 1);
    const otherBytes = Math.floor(Math.min(Math.max(totalBytes / 8, cacheBytesMin), totalBytes / 2) / otherCount);
    this.#use.bytesMax = totalBytes - otherCount * otherBytes;
    for (const cache of this.#copies.keys()) cache.resize(cache === this.#reader ? this.#readerBytes : otherBytes);
  }

  noteLoopWait(waitedMs: number): void {
    this.waitCounts.loop++;
    const nowMs = this.#clock?.monotonicMs() ?? 0;
    if (nowMs - this.#recent.sinceMs > 1000) this.#recent = { sinceMs: nowMs, waitedMs: 0 };
    this.#recent.waitedMs += waitedMs;
    if (this.#recent.waitedMs >= waitedMsPerSecondMax) this.#coldUntilMs = nowMs + coldMs;
  }

  /** It keeps a state cold. Only waits of the event loop make it so. */
  noteThreadWait(): void {
    this.waitCounts.thread++;
    if (this.#clock !== null && this.isCold) this.#coldUntilMs = this.#clock.monotonicMs() + coldMs;
  }

  /** While it is false, the page cache answers, and that is quicker than the way to a thread. */
  get isCold(): boolean {
    if (this.#coldUntilMs === null || this.#clock === null) return false;
    if (this.#clock.monotonicMs() < this.#coldUntilMs) return true;
    this.#coldUntilMs = null;
    return false;
  }
}
