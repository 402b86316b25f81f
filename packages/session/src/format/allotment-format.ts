/**
 * An allotment permits a mount to pack one segment (docs/internals/direct-writes.md).
 *
 *   allotment   | token | segment v | k v | m v | k+m addresses | bytes v, if open |     v = varint
 *   allot       | inode v | bytes v | if it has kin: count v, inodes v |
 *   packed      | token | members |
 *   store       | inode v | token | if it has members: seq before them v, members |
 *   members     | count v | for each: seq v, length v, command |
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { clientCommandTypes, decodeCommand, readList, writeCommand } from "@cfs/namespace";
import type { ClientCommand, GroupMember, Write } from "@cfs/namespace";

/** A segment of a mount has at most so many bytes of files, from at most so many writes. */
export const allottedBytesMax: number = 2 << 20;
export const allottedWritesMax = 32;
/** The same for a stream. A request for more than `allottedBytesMax` gets an open allotment. */
export const streamBytesMax: number = 16 << 20;
export const streamWritesMax = 128;
/** With `rulesWithGroups`, each segment may have as many writes as a stream, and other commands. */
export const groupMembersMax = 1_024;
/** Of these commands as bytes. Small files and attributes lie in them. */
export const groupCommandBytesMax: number = 256 << 10;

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

export interface AllotRequest {
  readonly kind: "allot";
  /** Any file of the segment. */
  readonly ino: InodeNumber;
  readonly lengthBytes: number;
  /**
   * Their settings decide code and class: each file, or for a new one the nearest directory above
   * it that the server has heard of. Default: `ino`. Only with `rulesWithGroups`.
   */
  readonly kin?: readonly InodeNumber[] | undefined;
}

export type AllotmentRequest = AllotRequest | StoreRequest;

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
  readonly members: readonly GroupMember[];
}

export interface NumberedWrite {
  readonly seq: number;
  readonly command: Write;
}

/** Writes whose payloads are in a stored segment, and the commands between them. */
export interface PackedMessage {
  readonly type: "packed";
  readonly token: string;
  readonly members: readonly GroupMember[];
}

export function hasPayload(command: ClientCommand): command is Write & { readonly source: { readonly kind: "payload" } } {
  return command.type === "write" && command.source.kind === "payload";
}

/** Those whose payloads are in the segment, in the order of its pieces. */
export function writesOf(members: readonly GroupMember[]): NumberedWrite[] {
  return members.filter((member): member is NumberedWrite => hasPayload(member.command));
}

export function packedBytesOf(members: readonly GroupMember[]): number {
  return members.reduce((sum, { command }) => sum + (hasPayload(command) ? command.lengthBytes : 0), 0);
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

export function writePacked(writer: ByteWriter, { token, members }: PackedMessage): ByteWriter {
  return writeMembers(writer.latin1(token), members);
}

export function readPacked(reader: ByteReader): PackedMessage {
  return { type: "packed", token: reader.latin1(), members: readMembers(reader) };
}

export function writeAllot(writer: ByteWriter, { ino, lengthBytes, kin }: AllotRequest): void {
  writer.varint(ino).varint(lengthBytes);
  if (kin !== undefined) writer.varints(kin);
}

export function readAllot(reader: ByteReader): AllotRequest {
  const request = { kind: "allot", ino: reader.varint() as InodeNumber, lengthBytes: reader.varint() } as const;
  if (reader.remaining === 0) return request;
  const count = reader.varint();
  if (count === 0 || count > streamWritesMax) throw new CfsError("CORRUPT", `a segment cannot hold ${count} files`);
  return { ...request, kin: readList(reader, count, () => reader.varint() as InodeNumber) };
}

export function writeStore(writer: ByteWriter, { ino, token, joined }: StoreRequest): void {
  writer.varint(ino).latin1(token);
  if (joined !== undefined) writeMembers(writer.varint(joined.afterSeq), joined.members);
}

export function readStore(reader: ByteReader): StoreRequest {
  const request = { kind: "store", ino: reader.varint() as InodeNumber, token: reader.latin1() } as const;
  if (reader.remaining === 0) return request;
  const joined = { afterSeq: reader.varint(), members: readMembers(reader) };
  // So no stores wait for each other in a circle.
  if (joined.members.some(({ seq }) => seq <= joined.afterSeq))
    throw new CfsError("CORRUPT", `the writes of a segment do not follow command ${joined.afterSeq}`);
  return { ...request, joined };
}

function writeMembers(writer: ByteWriter, members: readonly GroupMember[]): ByteWriter {
  writer.varint(members.length);
  for (const { seq, command } of members) {
    writeCommand(shared.begin(), command);
    writer.varint(seq).bytes(shared.lend());
  }
  return writer;
}

function readMembers(reader: ByteReader): GroupMember[] {
  const count = reader.varint();
  if (count > groupMembersMax) throw new CfsError("CORRUPT", `a group cannot have ${count} commands`);
  let sumBytes = 0;
  const members = readList(reader, count, () => {
    // A store keeps its members longer than its frame is lent, and some commands have views.
    const [seq, bytes] = [reader.varint(), new Uint8Array(reader.bytes())];
    sumBytes += bytes.length;
    if (sumBytes > groupCommandBytesMax) throw new CfsError("CORRUPT", `the commands of a group have over ${groupCommandBytesMax} bytes`);
    const command = decodeCommand(bytes);
    if (!clientCommandTypes.has(command.type)) throw new CfsError("CORRUPT", `a group cannot have a ${command.type}`);
    return { seq, command: command as ClientCommand };
  });
  const writeCount = writesOf(members).length;
  if (writeCount === 0 || writeCount > streamWritesMax) throw new CfsError("CORRUPT", `a segment cannot hold ${writeCount} writes`);
  return members;
}
