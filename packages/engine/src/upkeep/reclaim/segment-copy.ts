/**
 * Collects chunks of old segments, and stores them as new ones. Chunks with the same goal share a
 * segment. A copy that is never flushed costs only its reads.
 */
import { CfsError } from "@cfs/core";
import type { Logger, SegmentId } from "@cfs/core";
import { isLarge, shardOfSegment, soundSegment } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import { wideRawBytesMax } from "@cfs/native";
import { cutViews, isCold } from "@cfs/storage";
import type { SegmentStore, Target } from "@cfs/storage";
import type { Goal, Goals } from "../../io/placement/goals.ts";
import type { ReadPath } from "../../io/read/read-path.ts";
import type { Shards } from "../../shards/shards.ts";
import { inFileOrder, writeJoined } from "../../io/write/joined-pieces.ts";
import { pieceOverheadBytes } from "../../io/write/segment-writer.ts";
import type { Piece, SegmentWriter } from "../../io/write/segment-writer.ts";
import { followCopy } from "./follow-copy.ts";
import { joinReferences, planPieces, swapsOf } from "./moves.ts";
import type { MovedPiece, Reference } from "./moves.ts";

export interface SegmentCopyParts {
  readonly shards: Pick<Shards, "ofSegment">;
  readonly reads: Pick<ReadPath, "readChunks">;
  readonly writer: Pick<SegmentWriter, "write" | "rawBytesMax">;
  readonly store: Pick<SegmentStore, "rooms">;
  readonly goals: Pick<Goals, "of">;
  readonly onMoved: (piece: MovedPiece) => void;
  readonly logger: Logger;
}

export interface CopiedChunk {
  readonly references: readonly Reference[];
  readonly goal: Pick<Goal, "target" | "isResting">;
}

/** Null: the data gets LZ4. Else zstd and deltas, which never join the data of two owners. */
type ColdOwner = number | string | null;

/** What goes into one new segment. */
interface Load {
  readonly target: Target;
  readonly isResting: boolean;
  readonly coldOwner: ColdOwner;
  readonly pieces: { readonly piece: MovedPiece; readonly bytes: Uint8Array }[];
  sizeBytes: number;
  /** What the pieces take in their old segments. */
  storedBytes: number;
  references: number;
  /** Deltas need their order, and fingerprints their borders. */
  keepsChunks?: boolean;
}

/** The part of one chunk that is read. */
interface Span extends Reference, Pick<Load, "target" | "isResting"> {
  readonly pieces: readonly MovedPiece[];
}

type ReadSpan = readonly [Span, readonly Uint8Array[]];

/** Of one new segment. */
const piecesMax = 1024;
const referencesMax = 4096;
/** A smaller segment would be joined with others again. */
const fullBytesMin = 256 << 10;
const readBytesMax = 1 << 20;
/** Of all loads together. */
const heldBytesMax = 48 << 20;

export class SegmentCopy {
  readonly #parts: SegmentCopyParts;
  readonly #loads = new Map<string, Load>();
  /** Each new segment gets the code of its goal and all its fragments, or the copy fails. */
  isExact = false;
  /** Hears of each new segment. */
  onStored: (id: SegmentId) => void = () => undefined;

  constructor(parts: SegmentCopyParts) {
    this.#parts = parts;
  }

  /** The segments of which something waits for `flush`. */
  get sources(): Set<SegmentId> {
    return new Set([...this.#loads.values()].flatMap(({ pieces }) => pieces.map(({ piece }) => piece.segment)));
  }

  /** Takes chunks in, in this order. What is full meanwhile is stored. */
  async add(segment: Segment, chunks: readonly CopiedChunk[], coldOwner: ColdOwner = this.#coldOwnerOf(segment, chunks)): Promise<void> {
    const spans = chunks.flatMap(spanOf);
    while (spans.length > 0) {
      this.#parts.shards.ofSegment(segment.id).mustLead();
      let sumBytes = 0;
      const count = spans.findIndex(({ lengthBytes }, at) => (sumBytes += lengthBytes) > readBytesMax && at > 0);
      for (const [span, copies] of await this.#read(spans.splice(0, count < 0 ? spans.length : count)))
        await this.#take(segment, span, copies, coldOwner);
    }
  }

  async flush(): Promise<void> {
    for (const key of this.#loads.keys()) await this.#store(key);
  }

  /** Cold data stays cold. Its owner is its tenant, or the segment if all its files are gone. */
  #coldOwnerOf(segment: Segment, chunks: readonly CopiedChunk[]): ColdOwner {
    const { state } = this.#parts.shards.ofSegment(segment.id);
    // Before the first setting, some server may be unable to read deltas.
    if (!isCold(segment) || !state.dedupe.wasEverSet) return null;
    const user = chunks.flatMap(({ references }) => references).find(({ ino }) => state.inode(ino) !== null);
    return user === undefined ? `segment ${segment.id}` : state.trees.reductionOf(state.inode(user.ino)?.tree).tenant;
  }

  /**
   * The bytes of each piece of each span. They are copies, so that no buffer of the pool is held
   * while others are waited for.
   */
  async #read(spans: readonly Span[]): Promise<ReadSpan[]> {
    const { reads } = this.#parts;
    const { ino } = spans[0] as Span;
    let endBytes = 0;
    const joined = spans.map((span) => ({ ...span, offsetBytes: (endBytes += span.lengthBytes) - span.lengthBytes }));
    try {
      const range = await reads.readChunks(ino, joined);
      const copies = joined.map((span) => copyPieces(span, range.parts));
      range.release();
      return copies;
    } catch (reason) {
      // A mount may have packed a chunk that does not unpack. It must not hold up other data.
      if (CfsError.from(reason).code !== "CORRUPT") throw reason;
      if (spans.length === 1) this.#noteDamage(spans[0] as Span, CfsError.from(reason));
      const found: ReadSpan[] = [];
      for (const span of spans.length === 1 ? [] : spans) found.push(...(await this.#read([span])));
      return found;
    }
  }

  #noteDamage({ ino, source }: Span, reason: CfsError): void {
    const { state } = this.#parts.shards.ofSegment(source.segment);
    // Its files may have gone meanwhile.
    if ((soundSegment(state, source.segment)?.chunks[source.chunkIndex]?.refs ?? 0) === 0) return;
    this.#parts.logger.warn("a damaged chunk stays in its segment", { ino, reason: reason.message });
    state.noteDamage(
      `inode ${ino} has data that cannot be unpacked, so segment ${source.segment} cannot move; replace or delete that file`,
    );
  }

  async #take(
    segment: Segment,
    { target, isResting, source, pieces }: Span,
    copies: readonly Uint8Array[],
    coldOwner: ColdOwner,
  ): Promise<void> {
    const key = [shardOfSegment(segment.id), target.k, target.m, target.hasOwnCode, target.driveClass, isResting, coldOwner].join();
    const { storedBytes = 1, rawBytes = 1 } = segment.chunks[source.chunkIndex] ?? {};
    for (const [at, piece] of pieces.entries()) {
      if (this.#isFull(this.#loads.get(key), piece, segment)) await this.#store(key);
      const load: Load = this.#loads.get(key) ?? { target, isResting, coldOwner, pieces: [], sizeBytes: 0, storedBytes: 0, references: 0 };
      this.#loads.set(key, load);
      load.pieces.push({ piece, bytes: copies[at] as Uint8Array });
      load.sizeBytes += piece.lengthBytes + pieceOverheadBytes;
      load.storedBytes += (piece.lengthBytes * storedBytes) / rawBytes;
      load.keepsChunks ||= coldOwner !== null || segment.isIndexed === true;
      load.references += piece.references.length;
    }
    if ([...this.#loads.values()].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) > heldBytesMax) await this.flush();
  }

  #isFull(load: Load | undefined, next: MovedPiece, source: Segment): boolean {
    if (load === undefined) return false;
    const { target, isResting, pieces, sizeBytes, storedBytes, references } = load;
    if (pieces.length >= piecesMax || references + next.references.length > referencesMax) return true;
    const rawBytesMax = isResting ? wideRawBytesMax(target.k) : this.#parts.writer.rawBytesMax;
    // A stream has chunks of 1 MiB, and each would get a segment. The limit has room for a few
    // entries.
    const spareBytes = !isResting && pieces.length === 1 && isLarge(source) ? 2 * pieceOverheadBytes : 0;
    if (sizeBytes + next.lengthBytes + pieceOverheadBytes > rawBytesMax + spareBytes) return true;
    return storedBytes >= Math.max(fullBytesMin, target.k * this.#parts.store.rooms.fragmentBytesMax);
  }

  /** Writes a segment and lets all references point at it. */
  async #store(key: string): Promise<void> {
    const { writer, shards, onMoved } = this.#parts;
    const { pieces, coldOwner, target, isResting, keepsChunks } = this.#loads.get(key) as Load;
    this.#loads.delete(key);
    // This tenure publishes the copy, or nobody does.
    const shard = shards.ofSegment(pieces[0]?.piece.segment as SegmentId);
    // The usual layout follows the drives, also if one fails during this write.
    const isExact = this.isExact || isResting || target.hasOwnCode === true || target.driveClass !== undefined;
    const effort = { isHashed: true, isBackground: true, isCold: coldOwner !== null, ...(isExact && { target }) };
    if (!keepsChunks) pieces.sort((one, other) => inFileOrder(one.piece.origin, other.piece.origin));
    const apart = pieces.map(({ piece: { lengthBytes, origin }, bytes }): Piece => ({ views: [bytes], lengthBytes, ...origin }));
    const stored = await (keepsChunks ? writer.write(apart, effort) : writeJoined(apart, (joined) => writer.write(joined, effort)));
    const swaps = pieces.flatMap(({ piece }, index) => swapsOf(piece, stored.extents[index] ?? []));
    const { id } = stored.segment;
    await shard.commit({ type: "publish", segment: stored.segment, swaps }, `the state rejected segment ${id}`);
    for (const { piece } of pieces) onMoved(piece);
    this.onStored(id);
    const copied = pieces.map(({ piece }, index) => ({ piece, extents: stored.extents[index] ?? [] }));
    await followCopy({ shard, goals: this.#parts.goals }, copied, target);
  }
}

/** The span lies at its `offsetBytes` in the parts. */
function copyPieces(span: Span, parts: readonly Uint8Array[]): ReadSpan {
  const shiftBytes = span.offsetBytes - span.source.rawOffsetBytes;
  return [
    span,
    span.pieces.map(({ rawOffsetBytes, lengthBytes }) => Buffer.concat(cutViews(parts, rawOffsetBytes + shiftBytes, lengthBytes))),
  ];
}

function spanOf({ references, goal: { target, isResting } }: CopiedChunk): Span[] {
  const pieces = planPieces(joinReferences(references));
  const [first, last] = [pieces[0], pieces.at(-1)];
  if (target === null || first === undefined || last === undefined) return [];
  const { segment, chunkIndex, rawOffsetBytes, origin } = first;
  const lengthBytes = last.rawOffsetBytes + last.lengthBytes - rawOffsetBytes;
  return [{ ...origin, lengthBytes, source: { kind: "chunk", segment, chunkIndex, rawOffsetBytes }, target, isResting, pieces }];
}
