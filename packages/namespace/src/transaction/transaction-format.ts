/**
 * Binary form of transactions: parts of the commands prepare, decide, finish and forget, and the
 * value of key P. v = varint.
 *
 *     id         | shard v | term v | number v |
 *     crossing   | id | client 1, clientId if 1 | commands bytes | count v | copy | … |
 *     copy       | kind 1 | inode: ino v, exists 1, inode | dirent: parent v, name, ino v or 0, kind 1
 *                | xattr: ino v, name, exists 1, value | place: ino v, parent v |
 *     lock       | ino v | mode 1 | name, if the mode is 3 |
 *     book       | version 1 | count v | crossing, count v, locks | … | count v | id, count v, shard v … | … |
 *
 * Nothing that is read here refers to the input.
 */
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { readName } from "../format/command-parts.ts";
import { readList, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readClientId, readInode, readInodeNumber, readKind, writeInode, writeKind } from "../format/record-format.ts";
import type { Inode } from "../state/records.ts";
import type { RecordCopy } from "./record-copy.ts";
import type { Crossing, Decision, Lock, Prepared, TransactionBook, TransactionId } from "./transactions.ts";

/** The numbers are on disk: never changed. */
const copyKinds = ["inode", "dirent", "xattr", "place"] as const satisfies readonly RecordCopy["kind"][];
const lockModes = ["place", "use", "move"] as const satisfies readonly Lock["mode"][];
const useOfName = 3;

export function writeTransactionId(writer: ByteWriter, { shard, term, number }: TransactionId): void {
  writer.varint(shard).varint(term).varint(number);
}

export function readTransactionId(reader: ByteReader): TransactionId {
  return { shard: reader.varint(), term: reader.varint(), number: reader.varint() };
}

/** The first byte is 0 without an inode, 1 with one, and 2 if its tree follows it. */
function writeCopiedInode(writer: ByteWriter, inode: Inode | null): void {
  if (inode === null) return void writer.u8(0);
  writeInode(writer.u8(inode.tree === undefined ? 1 : 2), inode, false);
  if (inode.tree !== undefined) writer.varint(inode.tree);
}

function readCopiedInode(reader: ByteReader): Inode | null {
  const form = reader.u8();
  if (form > 2) corrupt("a copied inode has an unknown form");
  if (form === 0) return null;
  return form === 1 ? readInode(reader) : { ...readInode(reader), tree: readInodeNumber(reader) };
}

function writeCopy(writer: ByteWriter, copy: RecordCopy): void {
  writer.u8(copyKinds.indexOf(copy.kind));
  switch (copy.kind) {
    case "inode":
      return writeCopiedInode(writer.varint(copy.ino), copy.inode);
    case "dirent":
      writer
        .varint(copy.parent)
        .latin1(copy.name)
        .varint(copy.dirent?.ino ?? 0);
      if (copy.dirent !== null) writeKind(writer, copy.dirent.kind);
      return;
    case "xattr":
      writer
        .varint(copy.ino)
        .utf8(copy.name)
        .u8(copy.value === null ? 0 : 1);
      if (copy.value !== null) writer.bytes(copy.value);
      return;
    case "place":
      writer.varint(copy.ino).varint(copy.parent);
  }
}

export function readFlag(reader: ByteReader): boolean {
  const flag = reader.u8();
  if (flag > 1) corrupt("a flag of a transaction is neither 0 nor 1");
  return flag === 1;
}

function readCopy(reader: ByteReader): RecordCopy {
  const kind = copyKinds[reader.u8()] ?? corrupt("a copied record is of unknown kind");
  switch (kind) {
    case "inode":
      return { kind, ino: readInodeNumber(reader), inode: readCopiedInode(reader) };
    case "dirent": {
      const parent = readInodeNumber(reader);
      const name = readName(reader);
      const ino = reader.varint() as InodeNumber | 0;
      return { kind, parent, name, dirent: ino === 0 ? null : { ino, kind: readKind(reader) } };
    }
    case "xattr": {
      const ino = readInodeNumber(reader);
      const name = reader.utf8();
      return { kind, ino, name, value: readFlag(reader) ? Uint8Array.from(reader.bytes()) : null };
    }
    case "place":
      return { kind, ino: readInodeNumber(reader), parent: reader.varint() as InodeNumber | 0 };
  }
}

export function writeCrossing(writer: ByteWriter, { id, clientId, commands, reads }: Crossing): void {
  writeTransactionId(writer, id);
  writer.u8(clientId === null ? 0 : 1);
  if (clientId !== null) writer.latin1(clientId);
  writer.bytes(commands).list(reads, writeCopy);
}

export function readCrossing(reader: ByteReader): Crossing {
  const id = readTransactionId(reader);
  const clientId = readFlag(reader) ? readClientId(reader) : null;
  const commands = Uint8Array.from(reader.bytes());
  return { id, clientId, commands, reads: readList(reader, reader.varint(), readCopy) };
}

function readLock(reader: ByteReader): Lock {
  const [ino, mode] = [readInodeNumber(reader), reader.u8()];
  if (mode === useOfName) return { ino, mode: "use", name: readName(reader) };
  return { ino, mode: lockModes[mode] ?? corrupt("a lock has an unknown mode") };
}

function writePrepared(writer: ByteWriter, prepared: Prepared): void {
  writeCrossing(writer, prepared);
  writer.varint(prepared.locks.length);
  for (const { ino, mode, name } of prepared.locks) {
    if (name === undefined) writer.varint(ino).u8(lockModes.indexOf(mode));
    else writer.varint(ino).u8(useOfName).latin1(name);
  }
}

function readPrepared(reader: ByteReader): Prepared {
  return { ...readCrossing(reader), locks: readList(reader, reader.varint(), readLock) };
}

function writeDecision(writer: ByteWriter, { id, participants }: Decision): void {
  writeTransactionId(writer, id);
  writer.varints(participants);
}

function readDecision(reader: ByteReader): Decision {
  return { id: readTransactionId(reader), participants: reader.varints() };
}

export const bookCodec: RecordCodec<TransactionBook> = recordCodec<TransactionBook>(
  "the record of transactions",
  (writer, { prepared, decisions }) => writer.list(prepared, writePrepared).list(decisions, writeDecision),
  (reader) => ({ prepared: readList(reader, reader.varint(), readPrepared), decisions: readList(reader, reader.varint(), readDecision) }),
);
