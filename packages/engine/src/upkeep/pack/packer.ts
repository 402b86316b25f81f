/**
 * The packer: moves data from the log to segments, in the background, oldest first.
 *
 * For each write in the log it asks the state which parts still come from that entry, takes their
 * bytes, fills segments with them, and publishes the swap by one command that holds only where the
 * extents are still the current ones. Then the entry's payload is no longer needed.
 * It takes many writes at once and sorts them by file and offset. So random writes that are
 * neighbours in a file become neighbours in a segment, and a reader needs fewer requests.
 * A write whose payload cannot be read waits aside, and is tried again later.
 * When it runs: see pack-pace.ts.
 */
import { allEnded, CfsError, pause, slicesOf } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { allExtents } from "@cfs/namespace";
import type { ExtentSource, KvState, Swap } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { ByteBudget } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import type { Worker } from "../../shards/workers/worker.ts";
import { inFileOrder, writeJoined } from "../../io/write/joined-pieces.ts";
import { segmentLoads, segmentRawBytesMax } from "../../io/write/segment-writer.ts";
import type { Piece, SegmentWriter } from "../../io/write/segment-writer.ts";
import { leftWrites } from "./left-writes.ts";
import { PackPace } from "./pack-pace.ts";
import type { PackLoad } from "./pack-pace.ts";
import type { PackItem, PackQueue } from "./pack-queue.ts";
import { noteSetback } from "../../shards/workers/worker-guard.ts";

/** Pieces of one segment at most: a segment of 4 KiB writes has 480. */
const piecesMax = 1024;
/** Segments packed at once. */
const inParallel = 3;
/** The writes of one round are in memory together. Only they can be sorted. */
const roundBytesMax = 32 << 20;
const roundItemsMax = 8_192;
const payloadsAtOnce = 512;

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

type LogSource = ExtentSource & { readonly kind: "log" };

interface PackSource {
  readonly piece: Piece;
  readonly from: LogSource;
}

/** A part of an item that the file still has from there. */
interface LivePart {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly from: LogSource;
}

interface LiveItem {
  readonly item: PackItem;
  readonly parts: readonly LivePart[];
}

interface Gathered {
  readonly sources: readonly PackSource[];
  /** With the reason of each. */
  readonly unreadable: ReadonlyMap<PackItem, unknown>;
}

export class Packer {
  readonly #parts: PackerParts;
  readonly #pace: PackPace = new PackPace();
  readonly #segmentTurns = new ByteBudget(inParallel);
  #running: Promise<void> | null = null;
  #cancelTimer: (() => void) | null = null;
  /** The items of the present round, with the number of their shard. */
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

  /** One round after the other, as long as the pace says. */
  async #packAll(): Promise<void> {
    const { queue } = this.#parts;
    this.#pace.begin(this.#load());
    while (queue.length > 0 && !this.#isClosed && (this.#urgentCount > 0 || this.#pace.goesOn(this.#load()))) {
      await allEnded(this.#takeRound().map((items) => this.#packInTurn(items)));
      this.roundCount++;
    }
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

  async #packInTurn(items: readonly PackItem[]): Promise<void> {
    const shard = this.#parts.shards.ofInode((items[0] as PackItem).ino);
    await shard.turn(() => this.#pack(shard, items));
  }

  async #pack(shard: Shard, items: readonly PackItem[]): Promise<void> {
    const { queue, writer } = this.#parts;
    this.#packing.set(items, shard.id - 1);
    try {
      const { sources, unreadable } = await gather(shard, items);
      const sorted = sources.toSorted((one, other) => inFileOrder(one.piece, other.piece));
      const loads = [...segmentLoads({ rawBytesMax: writer.rawBytesMax }, sorted, piecesMax, ({ piece }) => piece.lengthBytes)];
      for (let at = 0; at < loads.length && !this.#isClosed; at += inParallel)
        await allEnded(loads.slice(at, at + inParallel).map((load) => this.#segmentTurns.run(1, () => this.#publish(shard, load))));
      for (const [item, reason] of unreadable) this.#setAside(shard, item, reason);
    } catch (reason) {
      shard.mustLead();
      queue.putBack(items);
      // A close does not wait for the whole pause: this node may have to serve again.
      for (let waitedMs = 0; waitedMs < retryMs && !this.#isClosed; waitedMs += retryStepMs) await pause(this.#parts.clock, retryStepMs);
      throw reason;
    } finally {
      this.#packing.delete(items);
    }
  }

  async #publish(shard: Shard, sources: readonly PackSource[]): Promise<void> {
    const stored = await writeJoined(
      sources.map(({ piece }) => piece),
      (joined) => this.#parts.writer.write(joined, { isHashed: true }),
    );
    const swaps = sources.flatMap((source, index) => swapsOf(source, stored.extents[index] ?? []));
    await shard.commit({ type: "publish", segment: stored.segment, swaps }, `the state rejected segment ${stored.segment.id}`);
    this.segmentsPacked++;
    for (const { piece } of sources) this.bytesPacked += piece.lengthBytes;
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
  }
}

/** The parts of the items that are still current, with their bytes. */
async function gather(shard: Shard, items: readonly PackItem[]): Promise<Gathered> {
  const live: LiveItem[] = [];
  for (const item of items) {
    const parts = currentParts(shard.state, item);
    if (parts.length > 0) live.push({ item, parts });
  }
  // Bundles and copies of a file make many items of one payload.
  const users = Map.groupBy(live, ({ item }) => item.entryIndex);
  const reasons = new Map<number, unknown>();
  const readOne = (index: number): Promise<Uint8Array | undefined> =>
    shard.readPayload(index).catch((reason: unknown) => void reasons.set(index, reason));
  const unreadable = new Map<PackItem, unknown>();
  const sources: PackSource[] = [];
  for (const some of slicesOf([...users.keys()], payloadsAtOnce)) {
    const read = await shard.readPayloads(some).catch(() => Promise.all(some.map(readOne)));
    for (const [position, index] of some.entries()) {
      const [bytes, using] = [read[position], users.get(index) ?? []];
      if (bytes === undefined) for (const { item } of using) unreadable.set(item, reasons.get(index));
      else addSources(sources, using, bytes);
    }
  }
  return { sources, unreadable };
}

/** Small shares of a payload are copied, so that the round does not keep the rest in memory. */
function addSources(sources: PackSource[], using: readonly LiveItem[], payload: Uint8Array): void {
  const isSparse = 2 * using.reduce((sum, { item }) => sum + item.lengthBytes, 0) < payload.length;
  for (const { item, parts } of using)
    for (const part of parts) {
      const view = payload.subarray(part.from.payloadOffsetBytes, part.from.payloadOffsetBytes + part.lengthBytes);
      addSource(sources, item, part, [isSparse ? new Uint8Array(view) : view]);
    }
}

/** A snapshot may have parts that the file has lost. What both have is packed once. */
function currentParts(state: KvState, item: PackItem): LivePart[] {
  const found: LivePart[] = [];
  const extents = allExtents(state, item.ino, item.offsetBytes, item.lengthBytes, "log").sort((a, b) => a.offsetBytes - b.offsetBytes);
  // A copy within the file can put other bytes of the payload at the same place.
  const ends = new Map<number, number>();
  for (const { offsetBytes, lengthBytes, source } of extents) {
    if (source.kind !== "log" || source.entryIndex !== item.entryIndex) continue;
    const shiftBytes = offsetBytes - source.payloadOffsetBytes;
    const begin = Math.max(offsetBytes, ends.get(shiftBytes) ?? 0);
    const end = offsetBytes + lengthBytes;
    if (begin >= end) continue;
    ends.set(shiftBytes, end);
    found.push({ offsetBytes: begin, lengthBytes: end - begin, from: { ...source, payloadOffsetBytes: begin - shiftBytes } });
  }
  return found;
}

/**
 * Ranges of one record that lie side by side are one piece, so that chunks are cut across region
 * borders.
 */
function addSource(sources: PackSource[], { ino }: PackItem, { offsetBytes, lengthBytes, from }: LivePart, views: Uint8Array[]): void {
  const last = sources.at(-1);
  if (last && last.from.entryIndex === from.entryIndex && last.piece.ino === ino && endsAt(last, offsetBytes, from)) {
    const { piece } = last;
    const joined = { ...piece, lengthBytes: piece.lengthBytes + lengthBytes, views: [...piece.views, ...views] };
    sources[sources.length - 1] = { from: last.from, piece: joined };
  } else sources.push({ from, piece: { views, lengthBytes, ino, offsetBytes } });
}

function endsAt(last: PackSource, offsetBytes: number, from: LogSource): boolean {
  const { piece } = last;
  return (
    piece.offsetBytes + piece.lengthBytes === offsetBytes && last.from.payloadOffsetBytes + piece.lengthBytes === from.payloadOffsetBytes
  );
}

function swapsOf({ piece, from }: PackSource, extents: readonly { lengthBytes: number; source: ExtentSource }[]): Swap[] {
  const swaps: Swap[] = [];
  let done = 0;
  for (const { lengthBytes, source } of extents) {
    swaps.push({
      ino: piece.ino,
      offsetBytes: piece.offsetBytes + done,
      lengthBytes,
      from: { ...from, payloadOffsetBytes: from.payloadOffsetBytes + done },
      to: source,
    });
    done += lengthBytes;
  }
  return swaps;
}
