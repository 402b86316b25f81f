/**
 * An allotment permits a mount to pack one segment (docs/internals/direct-writes.md).
 *
 *   allotment   | token | segment v | k v | m v | k+m addresses | bytes v, if open |     v = varint
 *   packed      | token | writes |
 *   store       | inode v | token | if it has writes: seq before them v, writes |
 *   writes      | count v | for each: seq v, length v, command |
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { decodeCommand, readList, writeCommand } from "@cfs/namespace";
import type { Write } from "@cfs/namespace";

/** A segment of a mount has at most so many bytes of files, from at most so many writes. */
export const allottedBytesMax: number = 2 << 20;
export const allottedWritesMax = 32;
/** The same for a stream. A request for more than `allottedBytesMax` gets an open allotment. */
export const streamBytesMax: number = 16 << 20;
export const streamWritesMax = 128;

export interface Allotment {
  /** Names the segment until the log does. Nobody else can guess it. */
  readonly token: string;
  readonly segment: number;
  readonly k: number;
  readonly m: number;
  /** HOST:PORT of the node for each fragment. */
  readonly addresses: readonly string[];
  /** Only of an open allotment: it takes any length up to this one. */
  readonly openBytes?: number | undefined;
}

/** `ino` is any file of the shard of the segment. */
export type AllotmentRequest = { readonly kind: "allot"; readonly ino: InodeNumber; readonly lengthBytes: number } | StoreRequest;

/**
 * The mount has pushed the fragments. The reply comes when all are stored and checked. Its body is
 * empty unless the server has taken the writes. Then no `packed` follows.
 */
export interface StoreRequest {
  readonly kind: "store";
  readonly ino: InodeNumber;
  readonly token: string;
  readonly joined?: JoinedWrites | undefined;
}

/** The writes of a segment that is not stored yet. Rules version 11. */
export interface JoinedWrites {
  /** The command that comes before them on this connection. */
  readonly afterSeq: number;
  readonly writes: readonly NumberedWrite[];
}

export interface NumberedWrite {
  readonly seq: number;
  readonly command: Write;
}

/** Writes whose payloads are in a stored segment. */
export interface PackedMessage {
  readonly type: "packed";
  readonly token: string;
  readonly writes: readonly NumberedWrite[];
}

const shared = new ByteWriter(1024);

export function encodeAllotment({ token, segment, k, m, addresses, openBytes }: Allotment): Uint8Array {
  const writer = shared.begin().latin1(token).varint(segment).varint(k).varint(m);
  for (const address of addresses) writer.utf8(address);
  if (openBytes !== undefined) writer.varint(openBytes);
  return writer.take();
}

export function decodeAllotment(body: Uint8Array, isOpen: boolean): Allotment {
  const reader = new ByteReader(body, "allotment");
  const [token, segment, k, m] = [reader.latin1(), reader.varint(), reader.varint(), reader.varint()];
  const addresses = readList(reader, k + m, () => reader.utf8());
  const openBytes = isOpen ? reader.varint() : undefined;
  reader.end();
  return { token, segment, k, m, addresses, openBytes };
}

export function writePacked(writer: ByteWriter, { token, writes }: PackedMessage): ByteWriter {
  return writeWrites(writer.latin1(token), writes);
}

export function readPacked(reader: ByteReader): PackedMessage {
  return { type: "packed", token: reader.latin1(), writes: readWrites(reader) };
}

export function writeStore(writer: ByteWriter, { ino, token, joined }: StoreRequest): void {
  writer.varint(ino).latin1(token);
  if (joined !== undefined) writeWrites(writer.varint(joined.afterSeq), joined.writes);
}

export function readStore(reader: ByteReader): StoreRequest {
  const request = { kind: "store", ino: reader.varint() as InodeNumber, token: reader.latin1() } as const;
  if (reader.remaining === 0) return request;
  const joined = { afterSeq: reader.varint(), writes: readWrites(reader) };
  // So no stores wait for each other in a circle.
  if (joined.writes.some(({ seq }) => seq <= joined.afterSeq))
    throw new CfsError("CORRUPT", `the writes of a segment do not follow command ${joined.afterSeq}`);
  return { ...request, joined };
}

function writeWrites(writer: ByteWriter, writes: readonly NumberedWrite[]): ByteWriter {
  writer.varint(writes.length);
  for (const { seq, command } of writes) {
    writeCommand(shared.begin(), command);
    writer.varint(seq).bytes(shared.lend());
  }
  return writer;
}

function readWrites(reader: ByteReader): NumberedWrite[] {
  const count = reader.varint();
  if (count === 0 || count > streamWritesMax) throw new CfsError("CORRUPT", `a segment cannot hold ${count} writes`);
  return readList(reader, count, () => {
    const [seq, command] = [reader.varint(), decodeCommand(reader.bytes())];
    if (command.type !== "write" || command.source.kind !== "payload")
      throw new CfsError("CORRUPT", `command ${seq} has no payload to pack`);
    return { seq, command };
  });
}
