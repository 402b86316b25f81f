/**
 * Makes read plans: where a range of a file lies in segments, with a ticket for each fragment.
 *
 * The tickets open a whole segment, because a mount needs all fragments to rebuild one.
 * Invariant: a restricted mount gets them only if every chunk of the segment is, in its whole
 * length, content of the file now, or in the snapshot that it reads. So it sees no other file and
 * no overwritten data. For a small file it gets tickets for single blocks instead (own-blocks.ts).
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import type { Tickets } from "@cfs/drives";
import { live, locate } from "@cfs/namespace";
import type { ExtentSource, FragmentPlace, Piece, Segment } from "@cfs/namespace";
import type { PlannedFile, PlannedPlace, PlannedSegment, PlanPiece } from "@cfs/session";
import { getsPlan } from "@cfs/session/server";
import type { PlanRequest } from "@cfs/session/server";
import { earlierFragmentBlocksMax, fragmentBlockBytes, isDelta } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import { segmentRawBytesMax } from "../write/segment-writer.ts";
import { coveredBytes, ownBlocksOf } from "./own-blocks.ts";
import type { ReadPathParts } from "./read-path.ts";

export interface ReadPlannerParts extends Pick<ReadPathParts, "onLocated"> {
  readonly shards: Pick<Shards, "map" | "ofInode" | "segment">;
  readonly store: Pick<SegmentStore, "isHere" | "knownChecksums" | "loadChecksums">;
  readonly tickets: Pick<Tickets, "issue">;
  /** Where mounts reach a node; null if that is not known. */
  readonly addressOf: (node: number) => string | null;
}

/** These bound the work and the reply. The serving node reads what a plan does not cover. */
const planBytesMax = 16 << 20;
/** Each writer of a shared file has segments of its own, with records of 16 KiB or more. */
const segmentsMax = 128;
const piecesMax = 1_024;
const writersMax = 16;
/** In a segment that a mount has packed. */
const segmentRecordsMax = 32;
/** Of a small file. Its plan must stay small, because it comes before anybody reads the file. */
const fileExtentsMax = 64;
const fileSegmentsMax = 4;
const checksumBytes = 4;
const noTicket = new Uint8Array(0);

export class ReadPlanner {
  readonly #parts: ReadPlannerParts;

  constructor(parts: ReadPlannerParts) {
    this.#parts = parts;
  }

  plan({ ino, offsetBytes, lengthBytes: wantedBytes, isRestricted, isEarlier, stride }: PlanRequest, cut: number = live): PlanPiece[] {
    const { shards } = this.#parts;
    const state = shards.ofInode(ino).state.at(cut);
    const inode = state.inode(ino);
    if (!inode) throw new CfsError("STALE_HANDLE", `inode ${ino} no longer exists`);
    if (!inode.hasExtents) return [];
    const planBytes = Math.min(wantedBytes, planBytesMax);
    const locateAround = (marginBytes: number): ReturnType<typeof locate> => {
      if (stride === undefined) return locate(state, inode, Math.max(0, offsetBytes - marginBytes), planBytes + 2 * marginBytes);
      const moreCount = Math.min(segmentRecordsMax, Math.ceil(marginBytes / Math.max(1, planBytes)));
      const offsets = Array.from({ length: stride.count + 2 * moreCount }, (_, at) => offsetBytes + (at - moreCount) * stride.strideBytes);
      return offsets.flatMap((at) => (at < 0 ? [] : locate(state, inode, at, planBytes)));
    };
    const located = locateAround(0);
    const marginBytesMin = segmentRawBytesMax * (isRestricted === true ? writerCountOf(located) : 1);
    // A segment of a sequential write can reach beyond both ends of the range, by its own length.
    let covered = { marginBytes: 0, bytes: new Map<SegmentId, number[]>() };
    const isOnlyOfFile = ({ id, chunks }: Segment): boolean => {
      const lengthBytes = chunks.reduce((sum, { rawBytes }) => sum + rawBytes, 0);
      const marginBytes = Math.max(marginBytesMin, lengthBytes);
      if (marginBytes > covered.marginBytes) covered = { marginBytes, bytes: coveredBytes(locateAround(marginBytes)) };
      return chunks.every(({ rawBytes }, at) => covered.bytes.get(id)?.[at] === rawBytes);
    };
    const planned = new Map<SegmentId, PlannedSegment | null>();
    const open = (record: Segment): PlannedSegment | null => {
      if (!planned.has(record.id) && planned.size < segmentsMax) {
        const isReadable = !isEarlier || record.fragmentBytes <= earlierFragmentBlocksMax * fragmentBlockBytes;
        const isAllowed = isReadable && (!isRestricted || isOnlyOfFile(record));
        planned.set(record.id, isAllowed ? this.#segment(record) : null);
      }
      return planned.get(record.id) ?? null;
    };
    const pieces: PlanPiece[] = [];
    if (cut === live) this.#parts.onLocated?.(ino, located);
    for (const { lengthBytes, source } of located) {
      const piece = source.kind === "chunk" ? this.#piece(source, lengthBytes, open) : null;
      if (append(pieces, piece ?? { kind: "server", lengthBytes }) === piecesMax) break;
    }
    return pieces;
  }

  /** Never throws: the read at the serving node reports the error. */
  planFiles(inos: readonly InodeNumber[], isRestricted: boolean, cut: number = live): PlannedFile[] {
    const whole = new Map<SegmentId, PlannedSegment>();
    return inos.map((ino) => {
      const { extents, records } = this.#smallFile(ino, cut);
      const planned = new Map<SegmentId, PlannedSegment | null>();
      for (const record of records) {
        if (!isRestricted && !whole.has(record.id)) whole.set(record.id, this.#segment(record));
        planned.set(record.id, isRestricted ? this.#ownPart(record, extents) : (whole.get(record.id) ?? null));
      }
      const pieces: PlanPiece[] = [];
      for (const { lengthBytes, source } of extents) {
        const piece = source.kind === "chunk" ? this.#piece(source, lengthBytes, ({ id }) => planned.get(id) ?? null) : null;
        if (piece === null) return { ino, pieces: [] };
        append(pieces, piece);
      }
      return { ino, pieces };
    });
  }

  loadChecksums(inos: readonly InodeNumber[], cut: number = live): Promise<unknown> | null {
    const { store } = this.#parts;
    const loads: Promise<unknown>[] = [];
    for (const { extents, records } of inos.map((ino) => this.#smallFile(ino, cut)))
      for (const record of records)
        for (const { index } of ownBlocksOf(record, extents) ?? []) {
          const { drive, container } = record.places[index] as FragmentPlace;
          if (container !== 0 && store.isHere(drive) && store.knownChecksums(record, index) === null)
            loads.push(store.loadChecksums(record, index));
        }
    return loads.length === 0 ? null : Promise.allSettled(loads);
  }

  /**
   * Its extents and segments. It has none here unless all of it lies in a few segments on drives.
   */
  #smallFile(ino: InodeNumber, cut: number): { readonly extents: readonly Piece[]; readonly records: readonly Segment[] } {
    const { shards } = this.#parts;
    const none = { extents: [], records: [] };
    try {
      const state = shards.ofInode(ino).state.at(cut);
      const inode = state.inode(ino);
      const extents = inode !== null && getsPlan(inode) ? locate(state, inode, 0, inode.sizeBytes) : [];
      const ids = new Set(extents.map(({ source }) => (source.kind === "chunk" ? source.segment : null)));
      if (extents.length > fileExtentsMax || ids.size > fileSegmentsMax) return none;
      const records = [...ids].map((id) => id && shards.segment(id));
      return records.every((record): record is Segment => record !== null && record.places.length > 0) ? { extents, records } : none;
    } catch (reason) {
      // A record cannot be decoded, the snapshot is gone, or the shard has moved.
      if (reason instanceof CfsError) return none;
      throw reason;
    }
  }

  /**
   * The header has checksums of the other files too. So the plan has those that the mount needs.
   */
  #ownPart(record: Segment, extents: readonly Piece[]): PlannedSegment | null {
    const { id, generation, k, m, fragmentBytes } = record;
    const places = record.places.map(({ drive }): PlannedPlace => ({ drive, address: "", ticket: noTicket }));
    const own = ownBlocksOf(record, extents);
    if (own === null) return null;
    for (const { index, firstBlock, blockCount } of own) {
      const stored = record.places[index] as FragmentPlace;
      const offsetBytes = stored.offsetBytes + (1 + firstBlock) * fragmentBlockBytes;
      const place = this.#place({ ...stored, offsetBytes }, blockCount * fragmentBlockBytes);
      const all = this.#parts.store.knownChecksums(record, index);
      if (all === null || place.address === "") return null;
      const checksums = all.subarray(firstBlock * checksumBytes, (firstBlock + blockCount) * checksumBytes);
      places[index] = { ...place, part: { firstBlock, checksums } };
    }
    return { id, generation, k, m, fragmentBytes, places };
  }

  #piece(
    source: ExtentSource & { kind: "chunk" },
    lengthBytes: number,
    open: (record: Segment) => PlannedSegment | null,
  ): PlanPiece | null {
    const record = this.#parts.shards.segment(source.segment);
    const chunk = record?.chunks[source.chunkIndex];
    // A plan has no place for the base, and mounts of release 0.1.0 do not know the codec.
    if (chunk === undefined || isDelta(chunk)) return null;
    const segment = record === null || record.places.length === 0 ? null : open(record);
    if (segment === null) return null;
    const { storedOffsetBytes, storedBytes, rawBytes, codec } = chunk;
    const { rawOffsetBytes } = source;
    if (codec === 0) return { kind: "plain", lengthBytes, segment, storedOffsetBytes: storedOffsetBytes + rawOffsetBytes };
    return { kind: "packed", lengthBytes, segment, storedOffsetBytes, storedBytes, rawBytes, rawOffsetBytes, codec };
  }

  #segment({ id, generation, k, m, fragmentBytes, places }: Segment): PlannedSegment {
    return { id, generation, k, m, fragmentBytes, places: places.map((place) => this.#place(place, fragmentBlockBytes + fragmentBytes)) };
  }

  #place({ drive, container, offsetBytes }: FragmentPlace, sizeBytes: number): PlannedPlace {
    const { shards, store, tickets, addressOf } = this.#parts;
    const record = shards.map?.drives.find(({ index }) => index === drive);
    if (record === undefined || container === 0 || !store.isHere(drive)) return { drive, address: "", ticket: noTicket };
    return {
      drive,
      address: addressOf(record.node) ?? "",
      ticket: tickets.issue({ driveId: record.id, container, offsetBytes, sizeBytes }),
    };
  }
}

/** How many segments alternate. Each of them reaches so many times as far as it is long. */
function writerCountOf(extents: ReturnType<typeof locate>): number {
  if (extents.length > piecesMax) return 1;
  const ids = extents.flatMap(({ source }) => (source.kind === "chunk" ? source.segment : []));
  const count = new Set(ids).size;
  return ids.filter((id, at) => id !== ids[at - 1]).length > count ? Math.min(writersMax, count) : 1;
}

/** Joins the piece with the last one where it continues it. Returns the number of pieces. */
function append(pieces: PlanPiece[], piece: PlanPiece): number {
  const last = pieces.at(-1);
  if (last === undefined || !continues(last, piece)) return pieces.push(piece);
  pieces[pieces.length - 1] = { ...last, lengthBytes: last.lengthBytes + piece.lengthBytes };
  return pieces.length;
}

function continues(last: PlanPiece, next: PlanPiece): boolean {
  if (last.kind !== "plain" || next.kind !== "plain") return last.kind === "server" && next.kind === "server";
  return last.segment === next.segment && last.storedOffsetBytes + last.lengthBytes === next.storedOffsetBytes;
}
