/**
 * Brings all data to where it belongs. It takes a census when the drives change, and sets the
 * repairer and the compactor to work until a census finds nothing to do.
 *
 * Rebuild, drain, growth and rebalance are all this one loop. A census counts only for the tenures
 * with which it began. The lists of the shards say what is left, so the next node that serves goes
 * on where this one has stopped.
 */
import { progressOf } from "@cfs/core";
import type { Clock, Logger, Progress } from "@cfs/core";
import type { Shard } from "@cfs/replication";
import { Balance } from "@cfs/storage";
import type { Planner, SegmentStore } from "@cfs/storage";
import type { Compactor } from "../reclaim/compactor.ts";
import type { Shards } from "../../shards/shards.ts";
import type { UnnamedSegments } from "../../io/write/unnamed-segments.ts";
import { Census } from "./census.ts";
import type { Finder } from "./finder.ts";
import type { Repairer } from "./repairer.ts";

export interface HealerParts {
  readonly shards: Pick<Shards, "list">;
  readonly finder: Finder;
  readonly store: Pick<SegmentStore, "planner" | "detours" | "nodeCount" | "rooms">;
  readonly unnamed: UnnamedSegments;
  readonly repairer: Repairer;
  /** Has the repairer queue all that is missing or misplaced, or its `nextPass`. */
  readonly startRepairs: () => void;
  readonly compactor: Pick<Compactor, "narrow" | "bytesReencoded" | "hasSpace">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The pause after a census: at least `ms`, and `walks` times what the census took. */
const pauses = { changed: { ms: 0, walks: 1 }, busy: { ms: 500, walks: 10 }, idle: { ms: 60_000, walks: 500 } } as const;
/** A census that has read fewer segments is taken again for everybody who asks. */
const cheapSegments = 5_000;
/** A census that took longer for each segment has waited for something, which needs no pause. */
const segmentMsMax = 0.5;
/** Fragments that could not be moved are tried again after this time. */
const retryMs = 10_000;
/** Moves cannot help where the sizes of the drives strand the space, so they are sought rarely. */
const strandedPause = { ms: 30_000, walks: 500 } as const;

export class Healer {
  readonly #parts: HealerParts;
  /** Writes of the engine before may still be on their way, to any drive. */
  readonly #startedMs: number;
  #census: Census;
  #counted: ReadonlySet<Shard> = new Set();
  /** Of the last census. It has seen every write and every repair that began before `coversMs`. */
  #taken = { coversMs: Number.NEGATIVE_INFINITY, endedMs: 0, tookMs: 0, readCount: 0, movedBytes: 0 };
  #taking: Promise<void> | null = null;
  #seen: { readonly planner: Planner; readonly detours: number; readonly atMs: number };
  /** By drive: when it stopped taking new fragments. */
  readonly #closedMs = new Map<number, number>();
  #queued: { readonly planner: Planner; readonly atMs: number } | null = null;
  /** When the present work began; null when there is none. */
  #work: { readonly beganMs: number; readonly movedBytes: number } | null = null;
  #balancedMs = Number.NEGATIVE_INFINITY;
  /** The healer itself has begun the rebalance. */
  #isUnasked = false;
  #isClosed = false;

  constructor(parts: HealerParts) {
    const { planner, detours } = parts.store;
    this.#parts = parts;
    this.#census = new Census(planner, false);
    this.#startedMs = parts.clock.monotonicMs();
    this.#seen = { planner, detours, atMs: Number.NEGATIVE_INFINITY };
  }

  /** The last one. */
  get census(): Census {
    return this.#census;
  }

  /** The simulator plants a bug here. */
  get hasCountedAll(): boolean {
    const { list } = this.#parts.shards;
    return list.length === this.#counted.size && list.every((shard) => this.#counted.has(shard));
  }

  /** Whether the last census knew the drives and the shards as they are now. */
  get isCurrent(): boolean {
    const { store, repairer } = this.#parts;
    const { planner, isBalancing } = this.#census;
    return (
      Number.isFinite(this.#taken.coversMs) && this.hasCountedAll && planner === store.planner && (isBalancing || !repairer.isBalancing)
    );
  }

  /** Resolves with a census that knows the drives as they were at the call, or later. */
  async current(): Promise<Census> {
    if (this.isCurrent && this.#taken.readCount > cheapSegments) return this.#census;
    await this.#taking;
    await this.#take();
    return this.#census;
  }

  /** Whether a complete census found nothing on a drive, after the last write to it had ended. */
  isEmpty(drive: number): boolean {
    return this.emptyAmong([drive]).length > 0;
  }

  /** One question looks at all drives of the cluster, so a lost rack must be asked for at once. */
  emptyAmong(drives: readonly number[]): number[] {
    if (drives.length === 0 || !this.hasCountedAll) return [];
    this.#noteChanges();
    const writable = new Set(this.#seen.planner.writable.map(({ index }) => index));
    const { coversMs } = this.#taken;
    return drives.filter((drive) => {
      const sinceMs = this.#closedMs.get(drive) ?? Number.NEGATIVE_INFINITY;
      return !writable.has(drive) && coversMs > sinceMs && coversMs >= this.#startedMs && this.#census.loadOf(drive).fragments === 0;
    });
  }

  get #movedBytes(): number {
    return this.#parts.repairer.repairedBytes + this.#parts.compactor.bytesReencoded;
  }

  /** Null when nothing has to move. */
  get progress(): Progress | null {
    if (this.#work === null) return null;
    const { moveBytes, reencodeBytes } = this.#census;
    const doneBytes = this.#movedBytes - this.#work.movedBytes;
    const remainingBytes = moveBytes + reencodeBytes - (this.#movedBytes - this.#taken.movedBytes);
    return progressOf(doneBytes, remainingBytes, this.#parts.clock.monotonicMs() - this.#work.beganMs);
  }

  /** All that is left is a re-encoding, and the drives are too full for it. */
  get isWaitingForSpace(): boolean {
    const { moveBytes, degradedBytes } = this.#census;
    return moveBytes + degradedBytes === 0 && !this.#parts.compactor.hasSpace;
  }

  #noteChanges(): void {
    const { planner, detours } = this.#parts.store;
    if (planner === this.#seen.planner && detours === this.#seen.detours) return;
    const atMs = this.#parts.clock.monotonicMs();
    for (const { index } of this.#seen.planner.writable) this.#closedMs.set(index, atMs);
    this.#seen = { planner, detours, atMs };
  }

  async tick(): Promise<void> {
    this.#noteChanges();
    this.#parts.unnamed.prune();
    this.#parts.repairer.tick();
    const { coversMs, endedMs, tookMs } = this.#taken;
    const { store, repairer, finder, compactor, clock } = this.#parts;
    const mayBalance = clock.monotonicMs() >= this.#balancedMs + Math.max(strandedPause.ms, strandedPause.walks * tookMs);
    if (store.rooms.isStranded && mayBalance && this.#census.segmentCount > 0 && !repairer.isBalancing)
      repairer.isBalancing = this.#isUnasked = true;
    const isBehind = coversMs <= this.#seen.atMs || coversMs < this.#startedMs;
    const isBusy = this.#work !== null || isBehind || this.#census.isWaitingForDeletes;
    const { ms, walks } = pauses[this.isCurrent ? (isBusy ? "busy" : "idle") : "changed"];
    if (this.#parts.clock.monotonicMs() >= endedMs + Math.max(ms, walks * tookMs)) await this.#take();
    if (finder.isSmall) return;
    await compactor.narrow.refill(() => finder.toReencode());
    await finder.spreads.step();
    // The pause after a walk can last for days.
    if (this.#taken.readCount > cheapSegments && finder.isCheap) this.#taken = { ...this.#taken, tookMs: 0, readCount: 0 };
  }

  #take(): Promise<void> {
    this.#taking ??= this.#count().finally(() => {
      this.#taking = null;
    });
    return this.#taking;
  }

  async #count(): Promise<void> {
    const { shards, store, finder, repairer, compactor, clock } = this.#parts;
    if (finder.hasLongCensus) repairer.addFound(await finder.firstLost());
    this.#noteChanges();
    const beganMs = clock.monotonicMs();
    const coversMs = Math.min(this.#parts.unnamed.prune(), repairer.oldestMs);
    const census = new Census(store.planner, repairer.isBalancing);
    const { list } = shards;
    const wasMoving = repairer.progress.queued > 0 || repairer.isSearching;
    const { readCount, narrowCount, misplaced } = await finder.count(census, (id) => compactor.narrow.add(id));
    if (this.#isClosed) return;
    compactor.narrow.listedCount = narrowCount;
    if (repairer.isSearching) repairer.addFound(misplaced);
    // Safety comes first, and changes the loads.
    const isBalanceNext = census.isBalancing && census.moveBytes === 0 && (census.reencodeBytes === 0 || !compactor.hasSpace);
    if (isBalanceNext) census.moveBytes = await finder.unevenBytes(balanceOf(census), !this.#isUnasked || wasMoving);
    const endedMs = clock.monotonicMs();
    this.#census = census;
    // The repairs of a new shard must not wait behind all others.
    if (list.some((shard) => !this.#counted.has(shard))) this.#queued = null;
    this.#counted = new Set(list);
    this.#taken = {
      coversMs,
      endedMs,
      tookMs: Math.min(endedMs - beganMs, readCount * segmentMsMax),
      readCount,
      movedBytes: this.#movedBytes,
    };
    if (isBalanceNext && census.moveBytes === 0) [repairer.isBalancing, this.#isUnasked, this.#balancedMs] = [false, false, endedMs];
    // The loads of a census beside moves are too old for the next pass.
    repairer.nextPass = isBalanceNext && census.moveBytes > 0 && !wasMoving ? balanceOf(census) : null;
    store.rooms.isRebuilding = census.degradedBytes > 0;
    this.#act(census, endedMs);
  }

  #act({ planner, moveBytes, reencodeBytes }: Census, nowMs: number): void {
    const { repairer, logger } = this.#parts;
    if (moveBytes + reencodeBytes === 0) {
      if (this.#work !== null) logger.info("no more data has to move", { bytes: this.#movedBytes - this.#work.movedBytes });
      this.#work = null;
    } else if (this.#work === null) {
      logger.info("data has to move to other drives", { moveBytes, reencodeBytes });
      this.#work = { beganMs: nowMs, movedBytes: this.#movedBytes };
    }
    const { queued, problemCount } = repairer.progress;
    const isNew = this.#queued?.planner !== planner;
    const isIdle = queued === 0 && (problemCount === 0 || nowMs >= (this.#queued?.atMs ?? 0) + retryMs);
    if (isNew) this.#queued = { planner, atMs: nowMs };
    if (isNew ? moveBytes + problemCount === 0 : moveBytes === 0 || !isIdle) return;
    this.#queued = { planner, atMs: nowMs };
    this.#parts.startRepairs();
  }

  /** The repairer is closed before. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#parts.finder.close();
    await Promise.allSettled([this.#taking]);
  }
}

function balanceOf(census: Census): Balance {
  return new Balance(census.planner, (drive) => census.loadOf(drive).bytes);
}
