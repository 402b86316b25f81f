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
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { readList } from "@cfs/namespace";

export interface PlannedPlace {
  readonly drive: number;
  /** HOST:PORT; empty if the fragment cannot be read now. */
  readonly address: string;
  /** Names the fragment to its node, and permits reading it. */
  readonly ticket: Uint8Array;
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
  const segments = [...new Set(pieces.flatMap((piece) => (piece.kind === "server" ? [] : [piece.segment])))];
  const writer = shared.begin().varint(segments.length);
  for (const { id, generation, k, m, fragmentBytes, places } of segments) {
    writer.varint(id).varint(generation).varint(k).varint(m).varint(fragmentBytes);
    for (const { drive, address, ticket } of places) writer.varint(drive).utf8(address).bytes(ticket);
  }
  writer.varint(pieces.length);
  for (const piece of pieces) {
    writer.u8(kinds.indexOf(piece.kind)).varint(piece.lengthBytes);
    if (piece.kind !== "server") writer.varint(segments.indexOf(piece.segment)).varint(piece.storedOffsetBytes);
    if (piece.kind === "packed") writer.varint(piece.storedBytes).varint(piece.rawBytes).varint(piece.rawOffsetBytes).u8(piece.codec);
  }
  return writer.take();
}

/** The result keeps views of the body. */
export function decodePlan(body: Uint8Array): PlanPiece[] {
  const reader = new ByteReader(body, "read plan");
  const segments = readList(reader, reader.varint(), readSegment);
  const pieces = readList(reader, reader.varint(), () => readPiece(reader, segments));
  reader.end();
  return pieces;
}

function readSegment(reader: ByteReader): PlannedSegment {
  const [id, generation, k, m, fragmentBytes] = [reader.varint(), reader.varint(), reader.varint(), reader.varint(), reader.varint()];
  const places = readList(reader, k + m, () => ({ drive: reader.varint(), address: reader.utf8(), ticket: reader.bytes() }));
  return { id, generation, k, m, fragmentBytes, places };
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
