/**
 * A page of a directory in the order of paths (namespace: sorted-names.ts).
 *
 *     request: | parent | from | limit | name of an extended attribute |
 *     reply:   entries, then | 0 | is end |
 *     entry:   | 1 | name | kind |   or   | 2 | name | inode |   or   | 3 | name | inode | value |
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { readInode, readKind, writeInode, writeKind } from "@cfs/namespace";
import type { FileKind, Inode } from "@cfs/namespace";

export const sortedEntriesMax = 1_024;
/** One more entry with the largest inode and the largest value still fits the head of a frame. */
const pageBytesMax = 704 << 10;
const shared = new ByteWriter(8192);

export interface SortedRequest {
  readonly kind: "sorted";
  readonly parent: InodeNumber;
  readonly from: string;
  readonly limit: number;
  readonly xattrName: string;
  /** The server sets it itself: entries outside of this tree come without their inode. */
  readonly within?: InodeNumber;
}

export interface SortedInode {
  readonly name: Name;
  readonly kind: FileKind;
  readonly inode: Inode | null;
  readonly xattr: Uint8Array | null;
}

export interface SortedReply {
  readonly entries: readonly SortedInode[];
  readonly isEnd: boolean;
}

export function writeSortedRequest(writer: ByteWriter, { parent, from, limit, xattrName }: SortedRequest): void {
  writer.varint(parent).latin1(from).varint(limit).utf8(xattrName);
}

export function readSortedRequest(reader: ByteReader): SortedRequest {
  const [parent, from, limit, xattrName] = [reader.varint() as InodeNumber, reader.latin1(), reader.varint(), reader.utf8()];
  if (limit < 1 || limit > sortedEntriesMax) throw new CfsError("CORRUPT", `a sorted page of ${limit} entries was asked for`);
  if (from.includes("\0")) throw new CfsError("CORRUPT", "a sorted page begins at a name with a NUL");
  return { kind: "sorted", parent, from, limit, xattrName };
}

/** Leaves out the entries that do not fit. */
export function encodeSortedReply({ entries, isEnd }: SortedReply): Uint8Array {
  const writer = shared.begin();
  for (const { name, kind, inode, xattr } of entries) {
    if (writer.length > pageBytesMax) return writer.u8(0).u8(0).take();
    if (inode === null) writeKind(writer.u8(1).latin1(name), kind);
    else writeInode(writer.u8(xattr === null ? 2 : 3).latin1(name), inode, false);
    if (inode !== null && xattr !== null) writer.varint(xattr.length).raw(xattr);
  }
  return writer.u8(0).u8(Number(isEnd)).take();
}

export function decodeSortedReply(body: Uint8Array): SortedReply {
  // The values are views of this copy, because the connection uses the memory of a body again.
  const reader = new ByteReader(new Uint8Array(body), "sorted reply");
  const entries: SortedInode[] = [];
  for (let form = reader.u8(); form !== 0; form = reader.u8()) {
    if (form > 3) throw new CfsError("CORRUPT", `sorted reply with an entry of form ${form}`);
    const name = reader.latin1() as Name;
    const inode = form === 1 ? null : readInode(reader);
    entries.push({ name, kind: inode?.kind ?? readKind(reader), inode, xattr: form === 3 ? reader.raw(reader.varint()) : null });
  }
  const isEnd = reader.u8() === 1;
  reader.end();
  return { entries, isEnd };
}
