/**
 * Works through the files that wait for deduplication (docs/internals/dedupe.md). Known chunks are
 * shared, and all others go to new segments. So the segments of the write die whole.
 *
 * Invariant: a swap holds only where the extent is still the one that was read, and a range leaves
 * the queue only after its swaps. So a write or a crash at any moment costs only the work.
 */
import { inParallel } from "@cfs/core";
import type { InodeNumber, Logger } from "@cfs/core";
import { dedupeFilesMax } from "@cfs/namespace";
import type { DedupeChange, Segment, Swap } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { SegmentPacker } from "@cfs/storage";
import { needsAwayNode } from "../../upkeep/reclaim/rewriting.ts";
import type { Rewriting } from "../../upkeep/reclaim/rewriting.ts";
import { swapsOfStretch } from "../../upkeep/reclaim/stretches.ts";
import { inodePages } from "../../shards/walk/pages.ts";
import { Walk } from "../../shards/walk/walk.ts";
import type { PieceExtent } from "../../io/write/segment-writer.ts";
import { segmentLoads } from "../../io/write/segment-writer.ts";
import { ChunkFinder } from "./chunk-finder.ts";
import type { FoundChunk } from "./chunk-finder.ts";
import { windowOf } from "./file-windows.ts";
import type { FileWindow } from "./file-windows.ts";
import { QuietFiles } from "./quiet-files.ts";

export interface DeduperParts extends Rewriting {
  readonly figures: { readonly bytesWritten: number };
  readonly packer: Pick<SegmentPacker, "survey">;
  readonly logger: Logger;
}

/** Where the rounds are in the queue of one shard. */
interface Place {
  after: InodeNumber | 0;
  readonly quiet: QuietFiles;
  /** The last batch has found its bytes in this segment, of which a node is away. */
  awaited?: Segment | undefined;
}

/** One batch is in memory at a time. It takes no further file when it is half full. */
const batchBytesMax = 16 << 20;
const batchExtentsMax = 2048;
const batchesPerStepMax = 64;
const readsAtOnce = 8;
/** Of one new segment. */
const piecesMax = 512;
/** If programs have written so much since the last batch, the worker pauses after the next. */
const busyBytes = 4 << 20;

async function mapInParallel<Item, Result>(items: readonly Item[], work: (item: Item) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  await inParallel(items.entries(), readsAtOnce, async ([at, item]) => void (results[at] = await work(item)));
  return results;
}

function swapsTo({ uses }: FoundChunk, extents: readonly PieceExtent[]): Swap[] {
  return uses.flatMap((use) => swapsOfStretch(use, extents));
}

async function commit(shard: Shard, change: DedupeChange): Promise<void> {
  await shard.commit({ type: "changeDedupe", change }, `shard ${shard.id} rejected the step "${change.kind}" of deduplication`);
}

export class Deduper {
  readonly #parts: DeduperParts;
  readonly #places = new WeakMap<Shard, Place>();
  /** The shards with work, in the order of their next turns. */
  readonly #due = new Set<Shard>();
  #writtenBytes = 0;
  readonly walk: Walk = new Walk();
  readonly finder: ChunkFinder;
  /** So long nobody must have written to a file. Tests shorten it. */
  quietMs = 5_000;
  bytesExamined = 0;
  /** Before compression. */
  bytesShared = 0;

  constructor(parts: DeduperParts) {
    this.#parts = parts;
    const isAnyAway = (): boolean => parts.store.driveIndexes.some((drive) => parts.store.isAway(drive));
    this.finder = new ChunkFinder({ ...parts, isTroubled: () => this.#isTroubled || isAnyAway() });
  }

  get waitingBytes(): number {
    const sumBytes = this.#parts.shards.list.reduce((sum, { state }) => sum + state.dedupe.head.waitingBytes, 0);
    return Math.min(Number.MAX_SAFE_INTEGER, sumBytes);
  }

  get #isTroubled(): boolean {
    return this.walk.isClosed || this.#parts.isTroubled();
  }

  async step(): Promise<void> {
    const { shards, compactor, figures } = this.#parts;
    if (shards.list[0]?.state.dedupe.wasEverSet !== true) return;
    for (const shard of shards.list) {
      const { waitingFiles, searchedTo } = shard.state.dedupe.head;
      if (waitingFiles > 0 || searchedTo !== null) this.#due.add(shard);
    }
    for (const shard of this.#due) if (!shard.isLed) this.#due.delete(shard);
    let batchCount = 0;
    for (const shard of this.#due) {
      if (this.#isTroubled || !compactor.hasSpace) return;
      this.#due.delete(shard);
      if ((await shard.turn(async () => (await this.#search(shard)) || this.#batch(shard))) !== true) continue;
      this.#due.add(shard);
      const isBusy = figures.bytesWritten - this.#writtenBytes > busyBytes;
      this.#writtenBytes = figures.bytesWritten;
      if (isBusy || ++batchCount === batchesPerStepMax) return;
    }
  }

  /** Offers the next inodes to the queue after a change of settings. False if none are left. */
  async #search(shard: Shard): Promise<boolean> {
    const { searchRound: round, searchedTo } = shard.state.dedupe.head;
    if (searchedTo === null) return false;
    await this.walk.run({
      pages: inodePages(shard.state, searchedTo, dedupeFilesMax),
      step: ({ items, isLast }) => commit(shard, { kind: "search", round, inos: items, isLast }),
      pagesMax: 1,
    });
    return true;
  }

  /** False if the queue has ended without a file that is ready. */
  async #batch(shard: Shard): Promise<boolean> {
    const { compactor, goals, store, clock } = this.#parts;
    const { state } = shard;
    const place: Place = this.#places.get(shard) ?? { after: 0, quiet: new QuietFiles() };
    this.#places.set(shard, place);
    if (place.awaited !== undefined && needsAwayNode(store, place.awaited)) return false;
    const lastQuiet = place.quiet.lastQuiet(state.dedupe.head.arrivals, clock.monotonicMs(), this.quietMs);
    const page = await state.dedupe.listWaiting(place.after, dedupeFilesMax);
    place.after = page.length < dedupeFilesMax ? 0 : (page.at(-1)?.ino ?? 0);
    const files = page.filter(({ arrival }) => arrival <= lastQuiet);
    if (files.length === 0) return place.after !== 0;
    return compactor.inTurn(async () => {
      shard.mustLead();
      const canCopy = (segment: Segment): boolean => goals.canCopy(segment) && !needsAwayNode(store, segment);
      const room = { sizeBytes: batchBytesMax, extentCount: batchExtentsMax, canCopy };
      const windows: FileWindow[] = [];
      for (const file of files) {
        const window = windowOf(state, file, room);
        if (window === null) continue;
        windows.push(window);
        room.sizeBytes -= window.sizeBytes;
        room.extentCount -= window.extentCount;
        if (room.sizeBytes > batchBytesMax / 2 && room.extentCount > batchExtentsMax / 2) continue;
        // The next batch goes on with this file, so its chunks lie in the order of its bytes.
        place.after = (file.ino - 1) as InodeNumber;
        break;
      }
      if (windows.length > 0) await this.#dedupe(shard, place, windows);
      return windows.length > 0 || place.after !== 0;
    });
  }

  async #dedupe(shard: Shard, place: Place, windows: readonly FileWindow[]): Promise<void> {
    const { finder } = this;
    const cut = await mapInParallel(windows, (window) => finder.cut(window));
    const chunks = finder.distinct(cut.flatMap((window) => window.chunks));
    const copies = await mapInParallel(chunks, (chunk) => finder.storedCopy(shard.state, chunk));
    // No file gives a whole copy up for one that lacks a fragment.
    const holders = copies.flatMap((source) => (source && shard.state.segment(source.segment)) ?? []);
    place.awaited = holders.find((segment) => needsAwayNode(this.#parts.store, segment));
    if (place.awaited !== undefined) return;
    const swaps = chunks.flatMap((chunk, at) => {
      const source = copies[at] ?? null;
      return source === null ? [] : swapsTo(chunk, [{ lengthBytes: chunk.bytes.length, source }]);
    });
    if (swaps.length > 0) await commit(shard, { kind: "share", swaps });
    const fresh = chunks.filter((_, at) => copies[at] === null);
    await inParallel(
      segmentLoads(this.#parts.writer, fresh, piecesMax, ({ bytes }) => bytes.length),
      2,
      (load) => this.#store(shard, load),
    );
    await commit(shard, { kind: "advance", files: cut.map(({ rest }) => rest) });
    const examinedBytes = chunks.reduce((sum, { bytes, uses }) => sum + bytes.length * uses.length, 0);
    this.bytesExamined += examinedBytes;
    this.bytesShared += fresh.reduce((rest, { bytes }) => rest - bytes.length, examinedBytes);
  }

  /** Each chunk is a piece, so the record joins none, and each can die by itself. */
  async #store(shard: Shard, load: readonly FoundChunk[]): Promise<void> {
    shard.mustLead();
    const pieces = load.map(({ bytes, uses: [{ ino, offsetBytes, lengthBytes }] }) => ({ views: [bytes], ino, offsetBytes, lengthBytes }));
    const references = load.flatMap(({ uses }) => uses.flatMap((use) => use.references));
    const { segment, extents } = await this.#parts.writer.write(pieces, {
      isHashed: true,
      isBackground: true,
      ...this.#parts.goals.forCopyOf(references),
    });
    // The packer finds no border inside a chunk. If it did, the parts would only match nothing.
    const fingerprints = load.flatMap(({ fingerprint }, at) => extents[at]?.map(() => fingerprint) ?? []);
    const swaps = load.flatMap((chunk, at) => swapsTo(chunk, extents[at] ?? []));
    await commit(shard, { kind: "store", segment, fingerprints, swaps });
  }
}
