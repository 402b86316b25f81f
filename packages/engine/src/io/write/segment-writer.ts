/**
 * From pieces of files to a segment on the drives: pack (native), choose k+m, write, and describe
 * it for the log.
 *
 * Used by the three that make segments: large writes, the packer, the compactor. What it returns is
 * not yet known to anyone: the caller logs it. If the caller does not (a crash), the fragments are
 * unreferenced and the sweep of the next roster gives their space back.
 */
import { assert, CfsError } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import type { NewSegment } from "@cfs/namespace";
import type { SegmentPiece, StoredSegment } from "@cfs/session/server";
import type { BufferPool, PackedChunk, SegmentPacker, SegmentStore, Target } from "@cfs/storage";
import type { Goals } from "../placement/goals.ts";
import type { UnnamedSegments } from "./unnamed-segments.ts";

/** Raw bytes that go into one segment at most; its chunk table comes on top. */
export const segmentRawBytesMax: number = 2 << 20;
/** Table entry, origin and gap of a piece, at most on the average. */
export const pieceOverheadBytes = 512;

/** What fits a pool buffer of 4 MiB with its parity, leaving room for gaps, table and headers. */
const outputRawBytesMax = 3.4 * (1 << 20);
/** The compactor moves a chunk of the record as one piece, which must fit the narrowest layout. */
const joinedBytesMax = 1 << 20;
/** Each failing drive costs an attempt. */
const attemptsMax = 8;
/** Later attempts wait for slow drives, so that slowness alone never fails a write. */
const impatientAttemptsMax = 2;

export type Piece = SegmentPiece;
export type PieceExtent = StoredSegment["extents"][number][number];

/** What background work can afford. */
interface Effort {
  readonly isHashed?: boolean;
  readonly isCold?: boolean;
  /** It yields to users on hard disks, and lies with old data. */
  readonly isBackground?: boolean;
  /** For a copy of stored data: exactly this code, with all its fragments, or the write fails. */
  readonly target?: Target;
}

export interface SegmentWriterParts {
  readonly packer: SegmentPacker;
  readonly store: SegmentStore;
  readonly pool: BufferPool;
  readonly goals: Pick<Goals, "fresh" | "expectFile">;
  readonly unnamed: Pick<UnnamedSegments, "add" | "delete">;
  /** Allots a segment number that was never used, of the shard that has the inode. */
  readonly nextSegment: (ino: InodeNumber) => SegmentId;
  /** Undefined while the rules of its shard know no stamps. */
  readonly newStamp: (id: SegmentId) => string | undefined;
  /** A node does not answer, in a cluster that promises to survive the loss of a node. */
  readonly isNodeAway: () => boolean;
}

export class SegmentWriter {
  readonly #parts: SegmentWriterParts;
  /** It has written a segment with an own code. */
  hasOwnCodes = false;

  constructor(parts: SegmentWriterParts) {
    this.#parts = parts;
  }

  /**
   * Raw bytes that fit one segment with the drives that are there now: its fragments are written
   * from one buffer of the pool.
   */
  get rawBytesMax(): number {
    const { layout } = this.#parts.store;
    if (!layout) return segmentRawBytesMax;
    return Math.min(segmentRawBytesMax, Math.floor((outputRawBytesMax * layout.k) / (layout.k + layout.m)));
  }

  expectFile(ino: InodeNumber, parent: InodeNumber): void {
    this.#parts.goals.expectFile(ino, parent);
  }

  /**
   * Stores pieces of files of one shard. When drives fail meanwhile, it tries again with the layout
   * that the others allow. Fails with UNREACHABLE when too few nodes answer for a safe segment.
   * Only background work takes the time to hash its chunks.
   */
  async write(pieces: readonly Piece[], effort: Effort = {}): Promise<StoredSegment> {
    const { store, isNodeAway } = this.#parts;
    for (let attempt = 1; ; attempt++) {
      const planner = store.planner;
      const wasAway = isNodeAway();
      try {
        if (wasAway && new Set(planner.writable.map(({ node }) => node)).size < 2) throw tooFewNodes();
        const stored = await this.#write(pieces, attempt <= impatientAttemptsMax, effort);
        if ((wasAway || isNodeAway()) && store.planner.tolerance(stored.segment).nodes < 1) throw tooFewNodes();
        return stored;
      } catch (reason) {
        if (attempt < attemptsMax && store.planner !== planner) continue;
        const { code, text } = CfsError.from(reason);
        throw code !== "NO_SPACE" && (wasAway || isNodeAway()) ? new CfsError("UNREACHABLE", text, { cause: reason }) : reason;
      }
    }
  }

  async #write(pieces: readonly Piece[], mayGiveUp: boolean, { target, isBackground, ...effort }: Effort): Promise<StoredSegment> {
    const { packer, store, pool, goals, nextSegment } = this.#parts;
    const { planner } = store;
    const { layout: usual, fullLayout } = planner;
    if (usual === null || fullLayout === null) throw new CfsError("IO", "no drive is healthy");
    // Pieces that were collected before a drive became slow can be too many for the layout without
    // it. They wait for that drive.
    const needsAll = (usual.k !== fullLayout.k || usual.m !== fullLayout.m) && !packer.fits(pieces, usual);
    const wanted = target ?? goals.fresh(pieces);
    const isUsual = target === undefined && !wanted.hasOwnCode;
    const layout: Target = isUsual && needsAll ? fullLayout : wanted;
    const { k, m } = layout;
    const isLarge = !isUsual && !packer.fits(pieces, layout);
    const [first] = pieces;
    assert(first !== undefined, "a segment has a piece");
    const id = nextSegment(first.ino);
    const stamp = this.#parts.newStamp(id);
    const packed = await packer.pack(pieces, { id, generation: 1, k, m, isLarge, isHashed: false, ...effort });
    this.#parts.unnamed.add(id);
    try {
      const places = await store.write(id, layout, packed.fragmentBytes, packed.fragments, mayGiveUp && isUsual && !needsAll, isBackground);
      const { fragmentBytes, segmentBytes, chunks } = packed;
      const segment = { id, k, m, fragmentBytes, segmentBytes, places, ...(layout.hasOwnCode && { hasOwnCode: true as const }) };
      this.hasOwnCodes ||= layout.hasOwnCode === true;
      // No rebuild would find room for what a full drive has refused, but the new plan may fit.
      const isRefused = places.some(({ drive, container }) => container === 0 && store.rooms.fullnessOf(drive).isFull);
      if (!isUsual || (isRefused && mayGiveUp && store.planner !== planner)) await this.#mustBeWhole(segment);
      return describeSegment({ ...segment, stamp }, chunks, pieces.length);
    } catch (reason) {
      this.#parts.unnamed.delete(id);
      throw reason;
    } finally {
      if (!isLarge) pool.give(packed.fragments);
    }
  }

  /** A drive can fill or fail during the write, and its spare can lie beside another fragment. */
  async #mustBeWhole(segment: Omit<NewSegment, "chunks">): Promise<void> {
    const { store } = this.#parts;
    const { id, k, m, places, fragmentBytes, hasOwnCode } = segment;
    const { writable, targets } = store.planner;
    const drives = writable.filter(({ index }) => places.some(({ drive, container }) => drive === index && container !== 0));
    if ((hasOwnCode ? targets.unitCount(drives) : drives.length) === k + m) return;
    await Promise.allSettled(places.map((place) => store.free(place, fragmentBytes, id)));
    throw new CfsError("UNREACHABLE", `segment ${id}: fewer than ${k + m} ${targets.unit}s have taken a fragment of ${k}+${m}`);
  }
}

/**
 * Describes a stored segment for the log. Raw chunks that follow each other in their piece and in
 * the segment become one chunk of the record. Readers need no borders between them, and every
 * replica would have to keep an extent for each.
 */
export function describeSegment(segment: Omit<NewSegment, "chunks">, packed: readonly PackedChunk[], pieceCount: number): StoredSegment {
  const joined: PackedChunk[] = [];
  for (const chunk of packed) {
    const last = joined.at(-1);
    if (last === undefined || !canJoin(last, chunk)) joined.push(chunk);
    else {
      const rawBytes = last.rawBytes + chunk.rawBytes;
      joined[joined.length - 1] = {
        piece: last.piece,
        rawBytes,
        storedOffsetBytes: last.storedOffsetBytes,
        storedBytes: rawBytes,
        codec: 0,
      };
    }
  }
  const chunks = joined.map(({ storedOffsetBytes, storedBytes, rawBytes, codec }) => ({ storedOffsetBytes, storedBytes, rawBytes, codec }));
  const extents = Array.from({ length: pieceCount }, (): PieceExtent[] => []);
  joined.forEach(({ piece, rawBytes }, chunkIndex) => {
    const source = { kind: "chunk", segment: segment.id, chunkIndex, rawOffsetBytes: 0 } as const;
    (extents[piece] as PieceExtent[]).push({ lengthBytes: rawBytes, source });
  });
  return { segment: { ...segment, chunks }, extents };
}

/** Cuts the items, in their order, into loads that each fit one segment. */
export function* segmentLoads<Item>(
  writer: Pick<SegmentWriter, "rawBytesMax">,
  items: readonly Item[],
  countMax: number,
  bytesOf: (item: Item) => number,
): Generator<Item[]> {
  let load: Item[] = [];
  let sizeBytes = 0;
  for (const item of items) {
    const pieceBytes = bytesOf(item) + pieceOverheadBytes;
    if (load.length === countMax || (load.length > 0 && sizeBytes + pieceBytes > writer.rawBytesMax)) {
      yield load;
      load = [];
      sizeBytes = 0;
    }
    load.push(item);
    sizeBytes += pieceBytes;
  }
  if (load.length > 0) yield load;
}

function canJoin(last: PackedChunk, next: PackedChunk): boolean {
  const isNext = last.piece === next.piece && last.storedOffsetBytes + last.storedBytes === next.storedOffsetBytes;
  return isNext && last.codec === 0 && next.codec === 0 && last.rawBytes + next.rawBytes <= joinedBytesMax;
}

function tooFewNodes(): CfsError {
  return new CfsError("UNREACHABLE", "too few nodes answer for a segment that survives the loss of one of them");
}
