/**
 * A read plan says where a range of a file is stored, so that a mount can read it from the nodes.
 *
 *   plan      | count v | segments | count v | pieces |                           v = varint
 *   segment   | id v | generation v | k v | m v | fragment bytes v | k+m places |
 *   place     | drive v | address of its node | ticket |
 *   piece     | kind 1 | length v | plain and packed: segment v, stored offset v |
 *             | packed: stored bytes v, raw bytes v, raw offset v, codec 1 |
 *
 * The pieces follow each other without gaps, from the offset that the mount has asked for.
 * A request may end with | stride v | count v |. Then they cover only so many records.
 *
 * The plans of whole small files are the payload of an answer with records. Rules version 12.
 *
 *   plans     | count v | segments | count v | files |
 *   file      | ino v | count v | pieces |               without pieces the serving node reads it
 *   place     | as above | checksums | with checksums: first block v |
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { readList } from "@cfs/namespace";

export interface PlannedPlace {
  readonly drive: number;
  /** HOST:PORT; empty if the fragment cannot be read now. */
  readonly address: string;
  /** Names the fragment to its node, and permits reading it. */
  readonly ticket: Uint8Array;
  /** The ticket opens only these blocks, and not the header. Its offset 0 is the first of them. */
  readonly part?: OpenBlocks;
}

export interface OpenBlocks {
  /** Counted from the start of the fragment's payload. */
  readonly firstBlock: number;
  /** Four bytes for each block, as in the header. */
  readonly checksums: Uint8Array;
}

export interface PlannedSegment {
  readonly id: number;
  readonly generation: number;
  readonly k: number;
  readonly m: number;
  readonly fragmentBytes: number;
  readonly places: readonly PlannedPlace[];
}

interface InSegment {
  readonly lengthBytes: number;
  readonly segment: PlannedSegment;
  readonly storedOffsetBytes: number;
}

/** A part of a compressed chunk. */
export interface PackedPiece extends InSegment {
  readonly kind: "packed";
  readonly storedBytes: number;
  readonly rawBytes: number;
  readonly rawOffsetBytes: number;
  readonly codec: number;
}

export type StoredPiece = (InSegment & { readonly kind: "plain" }) | PackedPiece;
/** Only the serving node can answer for a piece of the kind "server". */
export type PlanPiece = StoredPiece | { readonly kind: "server"; readonly lengthBytes: number };

export interface PlannedFile {
  readonly ino: InodeNumber;
  /** They cover the whole file, or there are none. */
  readonly pieces: readonly PlanPiece[];
}

/** The range of a request is the first of `count` records. Rules version 11. */
export interface PlanStride {
  readonly strideBytes: number;
  readonly count: number;
}

const strideCountMax = 64;
const strideBytesMax = 4 << 20;

export function readPlanStride(reader: ByteReader, offsetBytes: number, lengthBytes: number): PlanStride {
  const [strideBytes, count] = [reader.varint(), reader.varint()];
  const isSmall = count <= strideCountMax && count * lengthBytes <= strideBytesMax;
  if (isSmall && count > 0 && strideBytes >= lengthBytes && Number.isSafeInteger(offsetBytes + (count - 1) * strideBytes + lengthBytes))
    return { strideBytes, count };
  throw new CfsError("CORRUPT", `a plan for ${count} records of ${lengthBytes} bytes, every ${strideBytes} bytes, was asked for`);
}

const kinds = ["server", "plain", "packed"] as const;
const shared = new ByteWriter(8192);

export function encodePlan(pieces: readonly PlanPiece[]): Uint8Array {
  const writer = shared.begin();
  writePieces(writer, pieces, writeSegments(writer, pieces, writePlace));
  return writer.take();
}

/** The result keeps views of the body. */
export function decodePlan(body: Uint8Array): PlanPiece[] {
  const reader = new ByteReader(body, "read plan");
  const pieces = readPieces(reader, readSegments(reader, readPlace));
  reader.end();
  return pieces;
}

export function encodePlannedFiles(files: readonly PlannedFile[]): Uint8Array {
  const [writer, allPieces] = [shared.begin(), files.flatMap(({ pieces }) => pieces)];
  const numbers = writeSegments(writer, allPieces, writePlaceWithPart);
  writer.varint(files.length);
  for (const { ino, pieces } of files) writePieces(writer.varint(ino), pieces, numbers);
  return writer.take();
}

/** The result keeps views of the payload. */
export function decodePlannedFiles(payload: Uint8Array): PlannedFile[] {
  const reader = new ByteReader(payload, "read plans");
  const segments = readSegments(reader, readPlaceWithPart);
  const files = readList(reader, reader.varint(), () => ({ ino: reader.varint() as InodeNumber, pieces: readPieces(reader, segments) }));
  reader.end();
  return files;
}

function writePlace(writer: ByteWriter, { drive, address, ticket }: PlannedPlace): void {
  writer.varint(drive).utf8(address).bytes(ticket);
}

function readPlace(reader: ByteReader): PlannedPlace {
  return { drive: reader.varint(), address: reader.utf8(), ticket: reader.bytes() };
}

function writePlaceWithPart(writer: ByteWriter, place: PlannedPlace): void {
  writePlace(writer, place);
  if (place.part === undefined) writer.varint(0);
  else writer.bytes(place.part.checksums).varint(place.part.firstBlock);
}

function readPlaceWithPart(reader: ByteReader): PlannedPlace {
  const [place, checksums] = [readPlace(reader), reader.bytes()];
  return checksums.length === 0 ? place : { ...place, part: { checksums, firstBlock: reader.varint() } };
}

/** Returns the numbers by which the pieces name them. */
function writeSegments(writer: ByteWriter, pieces: readonly PlanPiece[], write: typeof writePlace): Map<PlannedSegment, number> {
  const numbers = new Map<PlannedSegment, number>();
  for (const piece of pieces) if (piece.kind !== "server" && !numbers.has(piece.segment)) numbers.set(piece.segment, numbers.size);
  writer.varint(numbers.size);
  for (const { id, generation, k, m, fragmentBytes, places } of numbers.keys()) {
    writer.varint(id).varint(generation).varint(k).varint(m).varint(fragmentBytes);
    for (const place of places) write(writer, place);
  }
  return numbers;
}

function readSegments(reader: ByteReader, read: typeof readPlace): PlannedSegment[] {
  return readList(reader, reader.varint(), () => {
    const [id, generation, k, m, fragmentBytes] = [reader.varint(), reader.varint(), reader.varint(), reader.varint(), reader.varint()];
    return { id, generation, k, m, fragmentBytes, places: readList(reader, k + m, () => read(reader)) };
  });
}

function writePieces(writer: ByteWriter, pieces: readonly PlanPiece[], numbers: ReadonlyMap<PlannedSegment, number>): void {
  writer.varint(pieces.length);
  for (const piece of pieces) {
    writer.u8(kinds.indexOf(piece.kind)).varint(piece.lengthBytes);
    if (piece.kind !== "server") writer.varint(numbers.get(piece.segment) as number).varint(piece.storedOffsetBytes);
    if (piece.kind === "packed") writer.varint(piece.storedBytes).varint(piece.rawBytes).varint(piece.rawOffsetBytes).u8(piece.codec);
  }
}

function readPieces(reader: ByteReader, segments: readonly PlannedSegment[]): PlanPiece[] {
  return readList(reader, reader.varint(), () => readPiece(reader, segments));
}

function readPiece(reader: ByteReader, segments: readonly PlannedSegment[]): PlanPiece {
  const kind = kinds[reader.u8()];
  const lengthBytes = reader.varint();
  if (kind === "server") return { kind, lengthBytes };
  const segment = segments[reader.varint()];
  if (kind === undefined || segment === undefined) throw new CfsError("CORRUPT", "a piece of a read plan has an unknown kind or segment");
  const storedOffsetBytes = reader.varint();
  if (kind === "plain") return { kind, lengthBytes, segment, storedOffsetBytes };
  const [storedBytes, rawBytes, rawOffsetBytes] = [reader.varint(), reader.varint(), reader.varint()];
  return { kind, lengthBytes, segment, storedOffsetBytes, storedBytes, rawBytes, rawOffsetBytes, codec: reader.u8() };
}
