/**
 * Binary form of what says where bytes are: the values of keys E, M, N, S and J.
 *
 * Every record begins with its version: 1, a segment 3, or 4 with a tier. v = varint.
 *
 *     source   | 0 | entryIndex v | payloadOffset v |      the payload of a log entry
 *              | 1 | segment v | chunkIndex v | rawOffset v |           chunk
 *              | 2 |                                                    reserved
 *     region   | count v | gap to the extent before v, length v, source | …
 *     runs     | count v | gap to the run before v, length v | …
 *              version 2 has nothing more: the file has bitmaps
 *     bitmap   | 256 bytes, the lowest bit first |
 *     segment  | id v | generation v | k 1 | m 1 | fragmentBytes v | segmentBytes v | k+m places | chunk count v | chunks | liveBytes v |
 *              | 1 isShared + 2 isOfCache + 4 isIndexed + 8 hasOwnCode + 16 has a stamp, from version 3 on | stamp 16 |
 *              if it is indexed, for each chunk | 0 | or | 1 | tenant v | hash v |
 *              version 4 has | isEvicted 1 | before the places, and | hasCopy 1 | copy | at its end
 *     copy     | blob | offset v | tableBytes v |
 *     place    | drive v | container v | offset/4096 v |
 *     chunk    | storedOffset v | storedBytes v | rawBytes v | codec 1 | refs v | extentBytes v, not in version 1 |
 *     log run  | run v | liveExtents v | liveBytes v |
 *
 * Invariant: decoders give well-formed records (sorted, disjoint, inside their region) or throw CORRUPT.
 * Memory is bounded by the input: nothing is allocated for a count before its elements are read.
 * A segment before version 3 may be shared. One of version 1 counts each reference as one to the whole chunk: as many live bytes as it says, until fsck has counted them.
 */
import { ByteReader, ByteWriter, assert } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import { readStamp, writeStamp } from "../content/stamps.ts";
import type { Fingerprint } from "../dedupe/dedupe-records.ts";
import { bitmapBits, regionBytes } from "../state/records.ts";
import type {
  BlobCopy,
  ChunkRecord,
  ChunkShape,
  Extent,
  ExtentSource,
  FragmentPlace,
  LogRunUse,
  Region,
  RegionList,
  Segment,
} from "../state/records.ts";
import { readList, recordCodec } from "./record-codec.ts";
import type { RecordCodec } from "./record-codec.ts";
import { corrupt } from "./record-format.ts";

const version = 1;
const bitmapsVersion = 2;
export const segmentVersion = 3;
export const tieredVersion = 4;
const placeUnitBytes = 4096;
const shared = new ByteWriter(8192);
const reserved: ExtentSource = Object.freeze({ kind: "reserved" });

function begin(bytes: Uint8Array, what: string): ByteReader {
  const reader = new ByteReader(bytes, what);
  if (reader.u8() !== version) corrupt(`${what} has an unknown version`);
  return reader;
}

export function writeSource(writer: ByteWriter, source: ExtentSource): void {
  if (source.kind === "log") writer.u8(0).varint(source.entryIndex).varint(source.payloadOffsetBytes);
  else if (source.kind === "chunk") writer.u8(1).varint(source.segment).varint(source.chunkIndex).varint(source.rawOffsetBytes);
  else writer.u8(2);
}

export function readSegmentId(reader: ByteReader): SegmentId {
  const id = reader.varint();
  if (id === 0) corrupt("a segment number is 0");
  return id as SegmentId;
}

export function readSource(reader: ByteReader): ExtentSource {
  const kind = reader.u8();
  if (kind === 0) return { kind: "log", entryIndex: reader.varint(), payloadOffsetBytes: reader.varint() };
  if (kind === 1) return { kind: "chunk", segment: readSegmentId(reader), chunkIndex: reader.varint(), rawOffsetBytes: reader.varint() };
  if (kind === 2) return reserved;
  return corrupt("the source of an extent is of unknown kind");
}

export function encodeRegion(region: Region): Uint8Array {
  shared.begin().u8(version).varint(region.extents.length);
  let end = 0;
  for (const extent of region.extents) {
    shared.varint(extent.offsetBytes - end).varint(extent.lengthBytes);
    writeSource(shared, extent.source);
    end = extent.offsetBytes + extent.lengthBytes;
  }
  return shared.take();
}

export function decodeRegion(bytes: Uint8Array): Region {
  const reader = begin(bytes, "a region record");
  const extents: Extent[] = [];
  let end = 0;
  for (let count = reader.varint(); count > 0; count--) {
    const offsetBytes = end + reader.varint();
    const lengthBytes = reader.varint();
    end = offsetBytes + lengthBytes;
    if (lengthBytes === 0 || end > regionBytes) corrupt(`an extent of ${lengthBytes} bytes at ${offsetBytes} does not fit its region`);
    extents.push({ offsetBytes, lengthBytes, source: readSource(reader) });
  }
  reader.end();
  return { extents };
}

export function encodeRuns(record: RegionList): Uint8Array {
  if (record === "bitmaps") return Uint8Array.of(bitmapsVersion);
  shared.begin().u8(version).varint(record.runs.length);
  let last = 0;
  for (const run of record.runs) {
    shared.varint(run.begin - last).varint(run.end - run.begin);
    last = run.end;
  }
  return shared.take();
}

export function decodeRuns(bytes: Uint8Array): RegionList {
  if (bytes.length === 1 && bytes[0] === bitmapsVersion) return "bitmaps";
  const reader = begin(bytes, "a region run record");
  const runs: { begin: number; end: number }[] = [];
  let last = 0;
  for (let count = reader.varint(); count > 0; count--) {
    const gap = reader.varint();
    const length = reader.varint();
    if (length === 0 || (gap === 0 && runs.length > 0)) corrupt("runs of regions are empty or touch");
    const run = { begin: last + gap, end: last + gap + length };
    last = run.end;
    if (last > 0x1_0000_0000) corrupt("a region number is past 32 bits");
    runs.push(run);
  }
  reader.end();
  return { runs };
}

/** Decoding returns a copy, which the caller may change. */
export const bitmapCodec: RecordCodec<Uint8Array> = recordCodec<Uint8Array>(
  "a bitmap of regions",
  (writer, bitmap) => writer.raw(bitmap),
  (reader) => new Uint8Array(reader.raw(bitmapBits / 8)),
);

export function writePlace(writer: ByteWriter, place: FragmentPlace): void {
  assert(place.offsetBytes % placeUnitBytes === 0, "a fragment lies at a multiple of 4096");
  writer
    .varint(place.drive)
    .varint(place.container)
    .varint(place.offsetBytes / placeUnitBytes);
}

export function readPlace(reader: ByteReader): FragmentPlace {
  const drive = reader.varint();
  const container = reader.varint();
  const offsetBytes = reader.varint() * placeUnitBytes;
  if (!Number.isSafeInteger(offsetBytes)) corrupt("a fragment lies past 2^53");
  return { drive, container, offsetBytes };
}

export function writeChunkShape(writer: ByteWriter, chunk: ChunkShape): ByteWriter {
  return writer.varint(chunk.storedOffsetBytes).varint(chunk.storedBytes).varint(chunk.rawBytes).u8(chunk.codec);
}

export function readChunkShape(reader: ByteReader): ChunkShape {
  return { storedOffsetBytes: reader.varint(), storedBytes: reader.varint(), rawBytes: reader.varint(), codec: reader.u8() };
}

function readChunk(reader: ByteReader, found: number): ChunkRecord {
  // A spread is slow, and a segment has up to a thousand chunks.
  const { storedOffsetBytes, storedBytes, rawBytes, codec } = readChunkShape(reader);
  const refs = reader.varint();
  return { storedOffsetBytes, storedBytes, rawBytes, codec, refs, extentBytes: found === 1 ? refs * rawBytes : reader.varint() };
}

function readMark(reader: ByteReader): boolean {
  const mark = reader.u8();
  return mark > 1 ? corrupt("a mark of a segment is neither 0 nor 1") : mark === 1;
}

export function writeCopy(writer: ByteWriter, copy: BlobCopy | null): void {
  writer.u8(Number(copy !== null));
  if (copy !== null) writer.latin1(copy.blob).varint(copy.offsetBytes).varint(copy.tableBytes);
}

export function readCopy(reader: ByteReader): BlobCopy | null {
  return readMark(reader) ? { blob: reader.latin1(), offsetBytes: reader.varint(), tableBytes: reader.varint() } : null;
}

export function writeFingerprint(writer: ByteWriter, { tenant, hash }: Fingerprint): void {
  writer.varint(tenant).varint(hash);
}

export function readFingerprint(reader: ByteReader): Fingerprint {
  return { tenant: reader.varint() as InodeNumber | 0, hash: reader.varint() };
}

export function encodeSegment(segment: Segment): Uint8Array {
  const isTiered = segment.copy !== undefined || segment.places.length === 0;
  shared
    .begin()
    .u8(isTiered ? tieredVersion : segmentVersion)
    .varint(segment.id)
    .varint(segment.generation)
    .u8(segment.k)
    .u8(segment.m);
  shared.varint(segment.fragmentBytes).varint(segment.segmentBytes);
  if (isTiered) shared.u8(Number(segment.places.length === 0));
  for (const place of segment.places) writePlace(shared, place);
  shared.varint(segment.chunks.length);
  for (const chunk of segment.chunks) writeChunkShape(shared, chunk).varint(chunk.refs).varint(chunk.extentBytes);
  const flags = Number(segment.isShared) + (segment.isOfCache ? 2 : 0) + (segment.isIndexed ? 4 : 0) + (segment.hasOwnCode ? 8 : 0);
  shared.varint(segment.liveBytes).u8(flags + (segment.stamp === undefined ? 0 : 16) + (segment.spread === undefined ? 0 : 32));
  if (segment.stamp !== undefined) writeStamp(shared, segment.stamp);
  if (segment.spread !== undefined) shared.latin1(segment.spread);
  for (const { fingerprint } of segment.isIndexed ? segment.chunks : []) {
    shared.u8(Number(fingerprint !== undefined));
    if (fingerprint !== undefined) writeFingerprint(shared, fingerprint);
  }
  if (isTiered) writeCopy(shared, segment.copy ?? null);
  return shared.take();
}

export function decodeSegment(bytes: Uint8Array): Segment {
  const reader = new ByteReader(bytes, "a segment record");
  const found = reader.u8();
  if (found < 1 || found > tieredVersion) corrupt("a segment record has an unknown version");
  const id = readSegmentId(reader);
  const generation = reader.varint();
  const k = reader.u8();
  const m = reader.u8();
  const fragmentBytes = reader.varint();
  const segmentBytes = reader.varint();
  const places = readList(reader, found === tieredVersion && readMark(reader) ? 0 : k + m, readPlace);
  const chunks = readList(reader, reader.varint(), () => readChunk(reader, found));
  const liveBytes = reader.varint();
  const flags = found < 3 ? 1 : reader.u8();
  if (flags > 63) corrupt("a segment has unknown flags");
  const stamp = (flags & 16) === 0 ? null : readStamp(reader);
  const spread = (flags & 32) === 0 ? null : reader.latin1();
  const isShared = (flags & 1) !== 0;
  const isIndexed = (flags & 4) !== 0;
  if (isIndexed) for (const chunk of chunks) if (readMark(reader)) chunk.fingerprint = readFingerprint(reader);
  const copy = found === tieredVersion ? readCopy(reader) : null;
  reader.end();
  const plain = { id, generation, k, m, fragmentBytes, segmentBytes, places, chunks, liveBytes, isShared };
  const segment: Segment = (flags & 2) === 0 ? plain : { ...plain, isOfCache: true };
  if (isIndexed) segment.isIndexed = true;
  if ((flags & 8) !== 0) segment.hasOwnCode = true;
  if (stamp !== null) segment.stamp = stamp;
  if (spread !== null) segment.spread = spread;
  return copy === null ? segment : { ...segment, copy };
}

/** The size that the file is to have in the end. */
export const truncationCodec: RecordCodec<number> = recordCodec<number>(
  "a truncation record",
  (writer, sizeBytes) => writer.varint(sizeBytes),
  (reader) => reader.varint(),
);

export const logRunCodec: RecordCodec<LogRunUse> = recordCodec<LogRunUse>(
  "the record of a run of log entries",
  (writer, use) => writer.varint(use.run).varint(use.liveExtents).varint(use.liveBytes),
  (reader) => ({ run: reader.varint(), liveExtents: reader.varint(), liveBytes: reader.varint() }),
);
