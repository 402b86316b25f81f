/**
 * Copies what is still needed of segments to new ones, so that the old ones can go: of thin and
 * holed segments (thin-segments.ts, holed-segments.ts), of those with too few fragments
 * (narrow-segments.ts), and of those that the collector chooses (garbage-collector.ts).
 *
 * The state says who needs it (back-references.ts). Where it cannot, the segment's own table says
 * for each chunk where it was packed from, and the chunk's count of bytes says whether those are
 * all. When not, a walk over all files looks for the rest (reference-walk.ts) and the segment
 * waits. Chunks are copied once for all references (moves.ts).
 *
 * Nothing depends on having found them all: a swap holds only where the extent is still the same,
 * and a segment goes only when its count of references, which the state machine keeps, is zero. So
 * a crash, a write or a copy at any moment costs only that it is tried again.
 */
import { CfsError, inParallel, Serial, slicesOf, windowsOf } from "@cfs/core";
import type { Budget, Clock, InodeNumber, Logger, SegmentId } from "@cfs/core";
import { allExtents, soundSegment } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import { decodeOrigin, readSegmentTable } from "@cfs/storage";
import type { SegmentStore, SegmentTable, Target } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import type { Rates } from "../../io/rates.ts";
import type { ReadPath } from "../../io/read/read-path.ts";
import { NarrowSegments } from "../repair/narrow-segments.ts";
import type { RateLimit } from "../repair/rate-limit.ts";
import type { Shards } from "../../shards/shards.ts";
import type { SegmentWriter } from "../../io/write/segment-writer.ts";
import { isCrowded, referenceCountOf, referencesByIndex } from "./back-references.ts";
import type { MovedPiece, Reference } from "./moves.ts";
import type { ReferenceWalk } from "./reference-walk.ts";
import { RestingSegments } from "./resting-segments.ts";
import { SegmentCopy } from "./segment-copy.ts";
import { codeForGain, isCheaperAs, turnShareOf } from "./waste-rules.ts";
import { excuse } from "../../shards/workers/worker-guard.ts";

/** Of one copy: they bound how long the caller waits. */
const segmentsMax = 8;
/** New copies need space before the old ones go; so much stays free for others. */
const freeBytesMin = 256 << 20;
/**
 * A layout with more parity takes no more space once less than this share of the data would fit.
 */
export const freeShareMin = 0.1;
/** A copy that gains parity or saves space goes on until this share of the file system is left. */
const lastShare = 0.025;
/** A segment whose copy has failed is tried again after this time. */
const retryMs = 5_000;
/** The same for one whose code the drives cannot give now, and for the results of a vain join. */
const [blockedMs, unjoinableMs] = [60_000, 86_400_000];

export interface CompactorParts {
  readonly shards: Pick<Shards, "ofSegment" | "usage" | "hasSegment">;
  readonly store: SegmentStore;
  readonly reads: ReadPath;
  readonly writer: SegmentWriter;
  readonly goals: Goals;
  readonly walk: ReferenceWalk;
  readonly rate: Pick<RateLimit, "take" | "isClosed">;
  readonly rates: Pick<Rates, "inBackground">;
  /** User data that still fits the drives. */
  readonly availableBytes: () => number;
  readonly budget: Budget;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** About what one copy has under way at a time. */
const turnLoadBytes = 4 << 20;

export class Compactor {
  readonly #parts: CompactorParts;
  /**
   * Those that were looked at: what moved is gone when they have rested, the rest may have changed.
   */
  readonly #resting: RestingSegments;
  /** These rest only from copies for gain. A drain or a rebuild cannot wait so long. */
  readonly #gainless: RestingSegments;
  readonly #runs: Serial = new Serial();
  readonly narrow: NarrowSegments;
  segmentsCompacted = 0;
  bytesMoved = 0;
  bytesReencoded = 0;

  constructor(parts: CompactorParts) {
    this.#parts = parts;
    this.#resting = new RestingSegments(parts.clock);
    this.#gainless = new RestingSegments(parts.clock);
    this.narrow = new NarrowSegments(parts);
  }

  /** So many run at once, in one turn. */
  get #copyCount(): number {
    return windowsOf(this.#parts.budget, this.#parts.store.drivesOfNode).compactorCopies;
  }

  /** `compact` takes so many. */
  get segmentsPerTurn(): number {
    return segmentsMax * this.#copyCount;
  }

  /** Whether the next segment may be re-encoded. The loss of a node must not fill the others. */
  get hasSpace(): boolean {
    const { planner, rooms } = this.#parts.store;
    const { layout, targets } = planner;
    const [next] = this.narrow.take(1);
    const isGain = next && layout && ((!next.hasOwnCode && (next.m < layout.m || next.k < layout.k)) || planner.isTooWide(next));
    if (isGain && this.#parts.availableBytes() >= lastShare * rooms.emptyBytes) return true;
    return this.hasSpaceFor(next, next?.hasOwnCode ? targets.resting({ redundancy: next }) : layout);
  }

  hasSpaceFor(old: Target | undefined, layout: Target | null): boolean {
    const { shards, store, availableBytes } = this.#parts;
    const isGrowing = old !== undefined && layout !== null && layout.m / layout.k > old.m / old.k;
    const keptBytes = Math.min(freeBytesMin, store.rooms.emptyBytes * freeShareMin);
    return availableBytes() >= Math.max(keptBytes, isGrowing ? shards.usage().segmentLiveBytes * freeShareMin : 0);
  }

  /** Stores a few segments again in the present layout, and more while their safety needs it. */
  async reencode(): Promise<void> {
    const { store, rate } = this.#parts;
    for (let isUrgent = true; isUrgent && this.hasSpace && !rate.isClosed;) {
      const segments = this.narrow.take(this.segmentsPerTurn);
      if (segments.length === 0) return;
      const bytes = await this.compact(segments).finally(() => this.narrow.putBack(segments));
      await rate.take(bytes);
      isUrgent = bytes > 0 && segments.some((segment) => store.planner.isUnfit(segment) || store.planner.isTooWide(segment));
    }
  }

  /**
   * Moves what lives of the first few that it can do something about; resolves with the bytes that
   * were copied. One call at a time. Each new segment is of the shard of the old ones, so those of
   * one shard should stand together.
   */
  compact(segments: readonly Segment[]): Promise<number> {
    return this.#attempt((begun) => this.#compact(segments, begun));
  }

  /**
   * As `compact`, but only where the copy is as safe and takes less space. Resolves with those that
   * were copied.
   */
  compactForGain(ids: readonly SegmentId[], isJoin: boolean): Promise<readonly SegmentId[]> {
    return this.#attempt(async (begun) => {
      const made: SegmentId[] = [];
      const { planner } = this.#parts.store;
      const count = this.#copyCount;
      const lengthMin = segmentsPerCopy(ids.flatMap((id) => soundSegment(this.#parts.shards.ofSegment(id).state, id) ?? []));
      await inParallel(isJoin ? [ids] : slicesOf(ids, Math.max(lengthMin, Math.ceil(ids.length / count))), count, async (some) => {
        const copy = this.newCopy();
        copy.onStored = (id) => void made.push(id);
        copy.isExact = true;
        for (const id of some) {
          // They were chosen for the drives as they were, and the copies can fill some.
          if (begun.length > 0 && planner !== this.#parts.store.planner) break;
          if (await this.#addForGain(copy, id, isJoin)) begun.push(id);
        }
        await copy.flush();
      });
      this.segmentsCompacted += begun.length;
      // Data of different settings or tenants has parted again, and would do so for ever.
      if (isJoin && begun.length > 1 && made.length >= begun.length) for (const id of made) this.#gainless.add(id, unjoinableMs);
      return begun;
    });
  }

  async #addForGain(copy: SegmentCopy, id: SegmentId, isJoin: boolean): Promise<boolean> {
    const { shards, store, goals, walk } = this.#parts;
    const segment = soundSegment(shards.ofSegment(id).state, id);
    if (segment === null || segment.liveBytes === 0 || segment.places.length === 0 || this.isResting(id) || walk.isWanted(id)) return false;
    const references = await this.referencesOf(segment);
    if (references === "later") return false;
    const chunks = byChunk(references).map((group) => {
      const goal = goals.of(segment, group);
      const mayKeepCode = goal.verdict === "stays" || !segment.hasOwnCode;
      const target = goal.target !== null && mayKeepCode ? codeForGain(store.planner, segment, goal.target) : goal.target;
      return { references: group, goal: { ...goal, target } };
    });
    const pays = chunks.every(({ goal: { target, parityMin } }) => target && target.m >= parityMin && isCheaperAs(segment, target, isJoin));
    // If it cannot be read, it rests longer than its neighbours, and so does not hold them up.
    this.#gainless.add(id, blockedMs);
    if (!pays) return false;
    await copy.add(segment, chunks);
    this.#gainless.add(id, 0);
    this.#resting.add(id);
    return chunks.length > 0;
  }

  isResting(id: SegmentId): boolean {
    return this.#resting.has(id) || this.#gainless.has(id);
  }

  #attempt<Result>(work: (begun: SegmentId[]) => Promise<Result>): Promise<Result> {
    return this.inTurn(async () => {
      const begun: SegmentId[] = [];
      try {
        return await work(begun);
      } catch (reason) {
        for (const id of begun) this.#resting.add(id, retryMs);
        throw reason;
      }
    }, this.#copyCount);
  }

  /** Other work that swaps chunks. Beside a compaction, one of both would copy in vain. */
  inTurn<Result>(work: () => Promise<Result>, copyCount = 1): Promise<Result> {
    const { rates } = this.#parts;
    const begin = async (): Promise<Result> => {
      await this.#parts.goals.refresh();
      return await work();
    };
    // The worker that has the turn is watched.
    const endExcuse = excuse();
    return this.#runs.run(() => {
      endExcuse();
      return rates.inBackground(copyCount * turnLoadBytes, begin);
    });
  }

  /** Whether `compact` would look at it now. */
  isReadyFor(id: SegmentId): boolean {
    return this.#parts.shards.hasSegment(id) && !this.#resting.has(id) && !this.#parts.walk.isWanted(id);
  }

  async #compact(segments: readonly Segment[], begun: SegmentId[]): Promise<number> {
    const movedBefore = this.bytesMoved;
    const taken = segments.filter(({ id }) => this.isReadyFor(id)).slice(0, this.segmentsPerTurn);
    await inParallel(slicesOf(taken, segmentsPerCopy(taken)), this.#copyCount, (some) => this.#copy(some, begun));
    return this.bytesMoved - movedBefore;
  }

  async #copy(segments: readonly Segment[], begun: SegmentId[]): Promise<void> {
    const { shards } = this.#parts;
    const crowds = segments.filter(isCrowded).map((segment) => ({ id: segment.id, count: referenceCountOf(segment) }));
    const copy = this.newCopy();
    let failure: CfsError | null = null;
    for (const segment of segments) {
      try {
        if (this.isReadyFor(segment.id)) await this.#addTo(copy, segment, begun);
      } catch (reason) {
        // One that cannot be read must not hold up its neighbours, which would come with it again.
        if (!(reason instanceof CfsError) || (reason.code !== "IO" && reason.code !== "CORRUPT")) throw reason;
        this.#resting.add(segment.id, retryMs);
        failure ??= reason;
      }
    }
    await copy.flush();
    // Users that the sample did not stand for need another copy.
    for (const { id, count } of crowds)
      if (shards.hasSegment(id) && referenceCountOf(shards.ofSegment(id).state.segment(id)) < count) this.#resting.add(id, retryMs);
    if (failure !== null) throw failure;
  }

  async #addTo(copy: SegmentCopy, segment: Segment, begun: SegmentId[]): Promise<void> {
    const references = await this.referencesOf(segment);
    if (references === "later") return;
    const chunks = byChunk(references).map((group) => ({ references: group, goal: this.#parts.goals.of(segment, group) }));
    this.#resting.add(segment.id, chunks.some(({ goal }) => goal.target === null) ? retryMs : undefined);
    begun.push(segment.id);
    await copy.add(segment, chunks);
    if (references.length > 0) this.segmentsCompacted++;
  }

  /**
   * Stores chunks of one shard and tenant with zstd, in this order. `find` runs in the same turn.
   */
  moveCold<Chunk>(tenant: number, chunks: readonly Chunk[], find: (chunk: Chunk) => Promise<readonly Reference[]>): Promise<void> {
    return this.inTurn(async () => {
      const { shards, goals } = this.#parts;
      const copy = this.newCopy();
      for (const chunk of chunks) {
        const references = await find(chunk);
        const id = references[0]?.source.segment;
        const segment = id === undefined ? null : shards.ofSegment(id).state.segment(id);
        if (segment !== null) await copy.add(segment, [{ references, goal: goals.of(segment, references) }], tenant);
      }
      await copy.flush();
    });
  }

  newCopy(onMoved: (piece: MovedPiece) => unknown = (piece) => this.#count(piece)): SegmentCopy {
    return new SegmentCopy({ ...this.#parts, onMoved });
  }

  #count({ segment, lengthBytes }: MovedPiece): void {
    this.bytesMoved += lengthBytes;
    if (this.narrow.has(segment)) this.bytesReencoded += lengthBytes;
  }

  /** Another worker copies the segment over several turns, between which it looks thin. */
  leaveAlone(id: SegmentId): void {
    this.#resting.add(id, retryMs);
  }

  /** The references that a copy needs; empty when nothing can be done for a while. */
  async referencesOf(segment: Segment): Promise<readonly Reference[] | "later"> {
    const { walk, store, logger } = this.#parts;
    const indexed = await referencesByIndex(this.#parts.shards.ofSegment(segment.id).state, segment.id);
    const walked = indexed === undefined ? walk.take(segment.id) : indexed;
    if (walked === null) logger.info("too many extents share a segment, so it is not compacted", { segment: segment.id });
    if (walked !== undefined) return walked ?? [];
    try {
      const found = this.#atOrigins(segment.id, await readSegmentTable(store, segment));
      if (found) return found;
    } catch (reason) {
      // An engine that closes has given up its connections to other nodes.
      if (this.#parts.rate.isClosed) throw reason;
      logger.warn("a segment's table could not be read", { segment: segment.id, reason: CfsError.from(reason).message });
    }
    walk.want(segment.id);
    return "later";
  }

  /** The references at the places that the chunks were packed from; null when there are others. */
  #atOrigins(id: SegmentId, { pieces }: SegmentTable): Reference[] | null {
    const { state } = this.#parts.shards.ofSegment(id);
    const segment = state.segment(id);
    const found: Reference[] = [];
    let chunkIndex = 0;
    for (const { origin, rawBytes } of pieces) {
      const { ino, offsetBytes } = decodeOrigin(origin);
      // The record can have fewer chunks than the table (describeSegment), but the same pieces.
      for (let at = offsetBytes; at < offsetBytes + rawBytes; chunkIndex++) {
        const known = segment?.chunks[chunkIndex];
        if (!known) return [];
        let bytes = 0;
        if (known.refs > 0) {
          for (const reference of referencesAt(state, ino as InodeNumber, at, known.rawBytes, { id, chunkIndex })) {
            found.push(reference);
            bytes += reference.lengthBytes;
          }
        }
        if (bytes !== known.extentBytes) return null;
        at += known.rawBytes;
      }
    }
    return found;
  }

  close(): Promise<void> {
    return this.#runs.ended();
  }
}

/** A turn has only a few large segments, and they too should be copied side by side. */
function segmentsPerCopy(segments: readonly Segment[]): number {
  const shares = segments.reduce((sum, one) => sum + turnShareOf(one), 0);
  return shares === 0 ? segmentsMax : Math.max(1, Math.round((segmentsMax * segments.length) / shares));
}

/** Extents of a range of a file, and of its versions, that point at one chunk. */
function referencesAt(
  state: KvState,
  ino: InodeNumber,
  offsetBytes: number,
  lengthBytes: number,
  chunk: { readonly id: SegmentId; readonly chunkIndex: number },
): Reference[] {
  return allExtents(state, ino, offsetBytes, lengthBytes, "chunk").flatMap((piece): Reference[] => {
    const { source } = piece;
    if (source.kind !== "chunk" || source.segment !== chunk.id || source.chunkIndex !== chunk.chunkIndex) return [];
    return [{ ino, offsetBytes: piece.offsetBytes, lengthBytes: piece.lengthBytes, source }];
  });
}

/** In the order of the chunks, so that deltas stay behind their bases. */
export function byChunk(references: readonly Reference[]): Reference[][] {
  const groups = Map.groupBy(references, ({ source }) => source.chunkIndex);
  return [...groups].sort(([one], [other]) => one - other).map(([, group]) => group);
}
