/**
 * The bodies of replies in a session (session-format.ts). The body of a failed reply is its message
 * as UTF-8.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber, Name, NewNamesAnswer } from "@cfs/core";
import { decodeInode, readInode, readKind, writeInode, writeKind } from "@cfs/namespace";
import type { Inode, NamedDirent } from "@cfs/namespace";

/** An empty reply with this id confirms the message `closed`. Requests count from 1. */
export const closedReplyId = 0;
/** Confirms a release that has details and is not ahead. */
export const releasedReplyId: number = Number.MAX_SAFE_INTEGER;

/** One for the process: encoding is synchronous. */
const shared = new ByteWriter(8192);
/** Beyond this a page has no more inodes. The largest inode and the leases still fit the head. */
const pageBytesMax = 864 << 10;
const direntBytesMax = 280;

export function encodeInodeReply(inode: Inode | null, withInline: boolean): Uint8Array {
  if (!inode) return new Uint8Array(0);
  const writer = shared.begin();
  writeInode(writer, inode, withInline);
  return writer.take();
}

export function decodeInodeReply(body: Uint8Array): Inode | null {
  return body.length === 0 ? null : decodeInode(body);
}

export interface ListedInode {
  readonly dirent: NamedDirent;
  /** Null without a lease on it, or in a full page: it has to be asked for by itself. */
  readonly inode: Inode | null;
}

export function encodeDirentReply(found: ListedInode | null, withInline: boolean): Uint8Array {
  if (!found) return new Uint8Array(0);
  const writer = shared.begin();
  encodeListed(writer, found, withInline);
  return writer.take();
}

export function decodeDirentReply(body: Uint8Array): ListedInode | null {
  if (body.length === 0) return null;
  const reader = new ByteReader(body, "dirent reply");
  const found = decodeListed(reader);
  reader.end();
  return found;
}

/** It is true while the mount has the lease with this number. */
interface LeasedName {
  readonly leaseNumber: number;
  readonly found: ListedInode | null;
}

/** Names of a shared directory, each | number of its lease v | exists u8 | entry, or name |. */
export function encodeNameReply(name: Name, { leaseNumber, found }: LeasedName, withInline: boolean): Uint8Array {
  const writer = shared.begin().varint(leaseNumber);
  if (found === null) writer.u8(0).latin1(name);
  else encodeListed(writer.u8(1), found, withInline);
  return writer.take();
}

export function decodeNameReply(body: Uint8Array): LeasedName {
  const reader = new ByteReader(body, "name reply");
  return { leaseNumber: reader.varint(), found: reader.u8() === 0 ? null : decodeListed(reader) };
}

export function encodeDirectoryReply(entries: readonly ListedInode[], isEnd: boolean, withInline: boolean): Uint8Array {
  const writer = shared.begin();
  writer.u8(isEnd ? 1 : 0).varint(entries.length);
  for (const [index, entry] of entries.entries()) {
    const isFull = writer.length + (entries.length - index) * direntBytesMax > pageBytesMax;
    encodeListed(writer, isFull ? { ...entry, inode: null } : entry, withInline);
  }
  return writer.take();
}

export function decodeDirectoryReply(body: Uint8Array): { entries: ListedInode[]; isEnd: boolean } {
  const reader = new ByteReader(body, "directory reply");
  const isEnd = reader.u8() === 1;
  const count = reader.varint();
  const entries: ListedInode[] = [];
  for (let index = 0; index < count; index++) entries.push(decodeListed(reader));
  reader.end();
  return { entries, isEnd };
}

function encodeListed(writer: ByteWriter, { dirent, inode }: ListedInode, withInline: boolean): void {
  writer.latin1(dirent.name).varint(dirent.cookie).varint(dirent.ino);
  writeKind(writer, dirent.kind);
  if (inode === null) writer.u8(0);
  else writeInode(writer.u8(1), inode, withInline);
}

function decodeListed(reader: ByteReader): ListedInode {
  const name = reader.latin1() as Name;
  const cookie = reader.varint();
  const ino = reader.varint() as InodeNumber;
  const kind = readKind(reader);
  return { dirent: { name, cookie, ino, kind }, inode: reader.u8() === 0 ? null : readInode(reader) };
}

/** A value that may be absent: empty body is absent, else one byte 1 and the value. */
export function encodeXattrReply(value: Uint8Array | null): Uint8Array {
  return value ? shared.begin().u8(1).raw(value).take() : new Uint8Array(0);
}

export function decodeXattrReply(body: Uint8Array): Uint8Array | null {
  return body.length === 0 ? null : Uint8Array.from(body.subarray(1));
}

export function encodeNewNamesReply({ mark, isWhole, cookies }: NewNamesAnswer): Uint8Array {
  const writer = shared
    .begin()
    .u8(isWhole ? 1 : 0)
    .varint(mark.watch)
    .varint(mark.position)
    .varints(cookies);
  return writer.take();
}

export function decodeNewNamesReply(body: Uint8Array): NewNamesAnswer {
  const reader = new ByteReader(body, "names reply");
  const isWhole = reader.u8() === 1;
  const mark = { watch: reader.varint(), position: reader.varint() };
  const cookies = reader.varints();
  reader.end();
  return { mark, isWhole, cookies };
}

/**
 * Numbers in a fixed order: seek [offset], promised [bytes], grant [begin, end], statistics in the
 * order of FileSystemStatistics.
 */
export function encodeNumbersReply(numbers: readonly number[]): Uint8Array {
  return shared.begin().varints(numbers).take();
}

export function decodeNumbersReply(body: Uint8Array, count: number): number[] {
  const reader = new ByteReader(body, "numbers reply");
  if (reader.varint() !== count) throw new CfsError("CORRUPT", `numbers reply without ${count} numbers`);
  const numbers = Array.from({ length: count }, () => reader.varint());
  reader.end();
  return numbers;
}
