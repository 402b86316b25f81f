/**
 * The packer: moves data from the log to segments, in the background, oldest first.
 *
 * A round asks the state which ranges still come from the log (pack-ranges.ts), copies them to its
 * memory in the order of file and offset, and fills segments from there. One command for each
 * segment publishes swaps that hold only where the extents are still the current ones. Then the
 * payloads are no longer needed. The next round reads while this one stores
 * (docs/adr/0139-packed-ranges.md).
 * A write whose payload cannot be read waits aside, and is tried again later.
 * When it runs: see pack-pace.ts.
 */
import { allEnded, CfsError, pause } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Shard } from "@cfs/replication";
import { ByteBudget } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import type { Worker } from "../../shards/workers/worker.ts";
import { segmentLoads, segmentRawBytesMax } from "../../io/write/segment-writer.ts";
import type { SegmentWriter } from "../../io/write/segment-writer.ts";
import { leftWrites } from "./left-writes.ts";
import { PackPace } from "./pack-pace.ts";
import type { PackLoad } from "./pack-pace.ts";
import type { PackItem, PackQueue } from "./pack-queue.ts";
import { isInLog, piecesOf, planRanges, readRanges, swapsOf } from "./pack-ranges.ts";
import type { PackRange } from "./pack-ranges.ts";
import { RoundMemory } from "./round-memory.ts";
import type { TakeBytes } from "./round-memory.ts";
import { noteSetback } from "../../shards/workers/worker-guard.ts";

/** Pieces of one segment at most: a segment of 4 KiB writes has 480. */
const piecesMax = 1024;
/** Segments packed at once. */
const inParallel = 3;
/** The writes of one round are in memory together. Only they can be sorted. */
const roundBytesMax = 32 << 20;
const roundItemsMax = 8_192;

export interface PackerParts {
  readonly shards: Pick<Shards, "ofInode" | "list">;
  /** Length of one copy of the log. */
  readonly logBytes: () => number;
  readonly queue: PackQueue;
  readonly worker: () => Pick<Worker, "run" | "isStopped">;
  readonly writer: SegmentWriter;
  /** User data that still fits the drives. */
  readonly availableBytes: () => number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Wait before a failed attempt is made again, milliseconds. */
const retryMs = 2_000;
const retryStepMs = 100;

export class Packer {
  readonly #parts: PackerParts;
  readonly #pace: PackPace = new PackPace();
  readonly #segmentTurns = new ByteBudget(inParallel);
  readonly #memory: RoundMemory;
  #running: Promise<void> | null = null;
  #cancelTimer: (() => void) | null = null;
  /** The items of the present rounds, with the number of their shard. */
  readonly #packing: Map<readonly PackItem[], number> = new Map();
  readonly #aside: { readonly shard: Shard; readonly item: PackItem }[] = [];
  readonly #requeued = new WeakSet<Shard>();
  #cancelAside: (() => void) | null = null;
  #isClosed = false;
  /** So many items are packed whatever the pace says. */
  #urgentCount = 0;
  /** Segments published so far. */
  segmentsPacked = 0;
  bytesPacked = 0;
  /** Also those that have found nothing left to pack. */
  roundCount = 0;

  constructor(parts: PackerParts) {
    this.#parts = parts;
    this.#memory = new RoundMemory(parts.clock, roundBytesMax);
    parts.queue.onAdded = () => this.#added();
  }

  /**
   * Queues what earlier leaders have left in the log, once in each tenure.
   */
  async takeOver(): Promise<void> {
    for (const shard of this.#parts.shards.list) {
      if (!this.#requeued.has(shard)) await shard.turn(() => this.requeue(shard));
      this.#requeued.add(shard);
    }
  }

  async requeue(shard: Shard): Promise<void> {
    if (this.#isClosed) return;
    for await (const items of leftWrites(shard.state)) {
      shard.mustLead();
      for (const item of items) this.#parts.queue.add(item);
      if (this.#isClosed) return;
    }
  }

  /** Packs as much as waits now, also while programs write. Returns a view of what is left. */
  hurry(): (shard: number) => Iterable<PackItem> {
    this.#urgentCount = this.#parts.queue.length;
    this.#wake();
    return (shard) => this.#unpacked(shard);
  }

  *#unpacked(shard: number): Generator<PackItem> {
    for (const [items, owner] of this.#packing) if (owner === shard) yield* items;
    yield* this.#parts.queue.itemsOf(shard);
  }

  #added(): void {
    this.#pace.added(this.#parts.clock.monotonicMs());
    this.#wake();
  }

  #wake(): void {
    if (this.#isClosed || this.#running || this.#parts.worker().isStopped || this.#parts.queue.length === 0) return;
    const waitMs = this.#pace.waitMs(this.#load());
    if (waitMs <= 0 || this.#urgentCount > 0) this.#start();
    // One timer at most: while items come it is not set anew, but looks again when it fires.
    else this.#cancelTimer ??= this.#parts.clock.after(waitMs, () => this.#look());
  }

  #look(): void {
    this.#cancelTimer = null;
    this.#wake();
  }

  #load(): PackLoad {
    const { queue, logBytes, clock, availableBytes } = this.#parts;
    return {
      nowMs: clock.monotonicMs(),
      waitingBytes: queue.bytes,
      waitingCount: queue.length,
      logBytes: logBytes(),
      availableBytes: availableBytes(),
    };
  }

  #start(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    if (this.#running || this.#isClosed) return;
    this.#running = this.#parts
      .worker()
      .run(() => this.#packAll())
      .finally(() => {
        this.#running = null;
        if (this.#parts.queue.length === 0) this.#pace.emptied();
        this.#wake();
      });
  }

  /**
   * Packs as long as the pace says. Two rounds run at once, if a segment's worth waits for the
   * second.
   */
  async #packAll(): Promise<void> {
    const { queue } = this.#parts;
    this.#pace.begin(this.#load());
    const rounds: Promise<void>[] = [];
    const failures: unknown[] = [];
    while (failures.length === 0 && this.#goesOn()) {
      rounds.push(this.#packRound().catch((reason: unknown) => void failures.push(reason)));
      while (rounds.length > (queue.bytes < segmentRawBytesMax ? 0 : 1)) await rounds.shift();
    }
    await Promise.all(rounds);
    if (failures.length > 0) throw failures[0];
  }

  #goesOn(): boolean {
    return this.#parts.queue.length > 0 && !this.#isClosed && (this.#urgentCount > 0 || this.#pace.goesOn(this.#load()));
  }

  async #packRound(): Promise<void> {
    await this.#memory.lend((take) => allEnded(this.#takeRound().map((items) => this.#packInTurn(items, take))));
    this.roundCount++;
  }

  /** The oldest items of a few shards, by shard. */
  #takeRound(): PackItem[][] {
    const { queue } = this.#parts;
    const shardCount = Math.max(1, Math.min(inParallel, Math.ceil(queue.bytes / segmentRawBytesMax)));
    const round: PackItem[][] = [];
    let leftBytes = roundBytesMax;
    while (round.length < shardCount && queue.length > 0 && leftBytes >= segmentRawBytesMax) {
      const items = queue.take(leftBytes, roundItemsMax);
      round.push(items);
      for (const { lengthBytes } of items) leftBytes -= lengthBytes;
      this.#urgentCount = Math.max(0, this.#urgentCount - items.length);
    }
    return round;
  }

  async #packInTurn(items: readonly PackItem[], take: TakeBytes): Promise<void> {
    const shard = this.#parts.shards.ofInode((items[0] as PackItem).ino);
    await shard.turn(() => this.#pack(shard, items, take));
  }

  async #pack(shard: Shard, items: readonly PackItem[], take: TakeBytes): Promise<void> {
    const { queue, clock } = this.#parts;
    this.#packing.set(items, shard.id - 1);
    try {
      const { ranges, sizeBytes } = await planRanges(shard, items, clock);
      const memory = take(sizeBytes);
      const unreadable = await readRanges(shard, ranges, memory, clock);
      const read = ranges.filter(({ from }) => !unreadable.has(from.entryIndex));
      await this.#publishAll(shard, read, memory);
      // A write that was overwritten since the plan may have lost its payload, and needs none.
      for (const item of items)
        if (unreadable.has(item.entryIndex) && isInLog(shard.state, item)) this.#setAside(shard, item, unreadable.get(item.entryIndex));
    } catch (reason) {
      shard.mustLead();
      queue.putBack(items);
      // A close does not wait for the whole pause: this node may have to serve again.
      for (let waitedMs = 0; waitedMs < retryMs && !this.#isClosed; waitedMs += retryStepMs) await pause(clock, retryStepMs);
      throw reason;
    } finally {
      this.#packing.delete(items);
    }
  }

  /** A segment begins as soon as another ends. None begins after a failure. */
  async #publishAll(shard: Shard, ranges: readonly PackRange[], memory: Uint8Array): Promise<void> {
    let hasFailed = false;
    const publish = async (load: readonly PackRange[]): Promise<void> => {
      if (hasFailed || this.#isClosed) return;
      await this.#publish(shard, load, memory).catch((reason: unknown) => {
        hasFailed = true;
        throw reason;
      });
    };
    const loads = [...segmentLoads({ rawBytesMax: this.#parts.writer.rawBytesMax }, ranges, piecesMax, ({ lengthBytes }) => lengthBytes)];
    await allEnded(loads.map((load) => this.#segmentTurns.run(1, () => publish(load))));
  }

  async #publish(shard: Shard, ranges: readonly PackRange[], memory: Uint8Array): Promise<void> {
    shard.mustLead();
    const { segment, extents } = await this.#parts.writer.write(piecesOf(ranges, memory), { isHashed: true });
    await shard.commit({ type: "publish", segment, swaps: swapsOf(ranges, extents) }, `the state rejected segment ${segment.id}`);
    this.segmentsPacked++;
    for (const { lengthBytes } of ranges) this.bytesPacked += lengthBytes;
  }

  #setAside(shard: Shard, item: PackItem, reason: unknown): void {
    const { queue, clock, logger } = this.#parts;
    if (this.#isClosed || !shard.isLed || this.#aside.push({ shard, item }) > 1) return;
    noteSetback(reason);
    logger.warn("a write in the journal cannot be read; the server packs the others, and tries again", {
      ...item,
      reason: CfsError.from(reason).message,
    });
    this.#cancelAside = clock.after(retryMs, () => {
      for (const again of this.#aside.splice(0)) if (again.shard.isLed) queue.add(again.item);
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelAside?.();
    this.#cancelTimer?.();
    await this.#running;
    this.#memory.close();
  }
}
