/**
 * How far the journal of a node has come. v = varint.
 *
 *     mark    | version u8 | nodeId | incarnation | generation v | startIndex v | index v |
 *     frame   | 0 u8 | mark of the sender | last mark of the receiver that the sender knows, or nothing |
 *
 * The frame travels between the batches of a Raft stream. No batch begins with 0.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";

export interface JournalMark {
  readonly nodeId: string;
  /** Is drawn at each start. */
  readonly incarnation: string;
  /** Rises when an operator accepts old drives. */
  readonly generation: number;
  /** The last durable record when this incarnation began, and now. */
  readonly startIndex: number;
  readonly index: number;
}

export interface MarkFrame {
  readonly sender: JournalMark;
  readonly receiver: JournalMark | null;
}

const version = 1;

/** A node sends a mark to each other node every two seconds. */
const scratch = new ByteWriter();

function writeMark(writer: ByteWriter, { nodeId, incarnation, generation, startIndex, index }: JournalMark): ByteWriter {
  return writer.u8(version).latin1(nodeId).latin1(incarnation).varint(generation).varint(startIndex).varint(index);
}

function readMark(reader: ByteReader): JournalMark {
  if (reader.u8() !== version) throw new CfsError("CORRUPT", "the mark of a journal has an unknown version");
  const names = { nodeId: reader.latin1(), incarnation: reader.latin1() };
  return { ...names, generation: reader.varint(), startIndex: reader.varint(), index: reader.varint() };
}

export function encodeMark(mark: JournalMark): Uint8Array {
  return writeMark(scratch.begin(), mark).take();
}

export function decodeMark(bytes: Uint8Array): JournalMark {
  const reader = new ByteReader(bytes, "mark of a journal");
  const mark = readMark(reader);
  reader.end();
  return mark;
}

export function isMarkFrame(bytes: Uint8Array): boolean {
  return bytes[0] === 0;
}

export function encodeMarkFrame({ sender, receiver }: MarkFrame): Uint8Array {
  const writer = writeMark(scratch.begin().u8(0), sender);
  return (receiver === null ? writer : writeMark(writer, receiver)).take();
}

export function decodeMarkFrame(bytes: Uint8Array): MarkFrame {
  const reader = new ByteReader(bytes.subarray(1), "marks of journals");
  const frame = { sender: readMark(reader), receiver: reader.remaining > 0 ? readMark(reader) : null };
  reader.end();
  return frame;
}
