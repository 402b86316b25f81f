/**
 * An allotment permits a mount to pack one segment (docs/internals/direct-writes.md).
 *
 *   allotment   | token | segment v | k v | m v | k+m addresses | bytes v, if open |     v = varint
 *   packed      | token | count v | for each write: seq v, length v, command |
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
export type AllotmentRequest =
  | { readonly kind: "allot"; readonly ino: InodeNumber; readonly lengthBytes: number }
  /** The mount has pushed the fragments. The reply comes when all are stored and checked. */
  | { readonly kind: "store"; readonly ino: InodeNumber; readonly token: string };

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
  writer.latin1(token).varint(writes.length);
  for (const { seq, command } of writes) {
    writeCommand(shared.begin(), command);
    writer.varint(seq).bytes(shared.lend());
  }
  return writer;
}

export function readPacked(reader: ByteReader): PackedMessage {
  const [token, count] = [reader.latin1(), reader.varint()];
  if (count === 0 || count > streamWritesMax) throw new CfsError("CORRUPT", `a segment cannot hold ${count} writes`);
  const writes = readList(reader, count, () => {
    const [seq, command] = [reader.varint(), decodeCommand(reader.bytes())];
    if (command.type !== "write" || command.source.kind !== "payload")
      throw new CfsError("CORRUPT", `command ${seq} has no payload to pack`);
    return { seq, command };
  });
  return { type: "packed", token, writes };
}
