/**
 * Binary form of `mend`, a command that only the server makes. v = varint, s = signed: 2n for n >= 0, -2n-1 below.
 *
 *     mend      | count v | kind 1 | item | …
 *     usage     | name 1 | delta s |
 *     inode     | ino v | nlink s | entries s | allocated s | parent v |
 *     segment   | id v | count v | chunkIndex v | delta s | … |
 *     logRun    | run v | extents s | bytes s |
 *     regions   | ino v | count v | index v | … |
 *     marks, reconnect   | ino v |
 *     reconnectIn     | ino v | parent v |
 *     folder    | parent v | name latin1 | mode v | time |
 *     xattrs    | ino v | count v | name utf8 | … |
 *     counters  | nextInodeCount v | nextSegment v |
 *     extentBytes   as segment
 *     quota     | account | bytes s | inodes s |
 *     indexEntry      | tenant v | hash v |
 *     backReference   | segment v | ino v | region v |
 *     ifUnchanged     | ino v | mark v |
 *     waitingFiles    | delta s |
 *     derivedKey      | key latin1 |
 *     derivedSum      | key latin1 | mendCount v | count v | delta s | … |
 *     queue           | key latin1 | count v | delta s | … |
 */
import type { ByteReader, ByteWriter, InodeNumber, Name } from "@cfs/core";
import { readSum, writeSum } from "../derived/derived-format.ts";
import type { ChunkDelta, Mend, MendItem } from "../operations/mend.ts";
import { usageNames } from "../operations/mend.ts";
import { readAccount, writeAccount } from "../quotas/quota-format.ts";
import { readMoment, writeMoment } from "./command-parts.ts";
import { readFingerprint, readSegmentId, writeFingerprint } from "./content-format.ts";
import { readList, readSigned, writeSigned } from "./record-codec.ts";
import { corrupt, readInodeNumber } from "./record-format.ts";

/** The numbers are on disk: never changed. */
const kinds = [
  "usage",
  "inode",
  "segment",
  "logRun",
  "regions",
  "marks",
  "xattrs",
  "counters",
  "reconnect",
  "extentBytes",
  "quota",
  "indexEntry",
  "backReference",
  "waitingFiles",
  "derivedKey",
  "derivedSum",
  "ifUnchanged",
  "queue",
  "reconnectIn",
  "folder",
] as const satisfies readonly (MendItem["kind"] | "reconnectIn")[];

function writeDeltas(writer: ByteWriter, deltas: readonly ChunkDelta[]): void {
  writer.varint(deltas.length);
  for (const { chunkIndex, delta } of deltas) writeSigned(writer.varint(chunkIndex), delta);
}

function readDeltas(reader: ByteReader): ChunkDelta[] {
  return readList(reader, reader.varint(), () => ({ chunkIndex: reader.varint(), delta: readSigned(reader) }));
}

function writeItem(writer: ByteWriter, item: MendItem): unknown {
  if (item.kind === "reconnect" && item.parent !== undefined)
    return writer.u8(kinds.indexOf("reconnectIn")).varint(item.ino).varint(item.parent);
  writer.u8(kinds.indexOf(item.kind));
  switch (item.kind) {
    case "usage":
      return writeSigned(writer.u8(usageNames.indexOf(item.name)), item.delta);
    case "inode":
      writeSigned(writer.varint(item.ino), item.nlinkDelta);
      writeSigned(writer, item.entryDelta);
      return writeSigned(writer, item.allocatedDelta).varint(item.parent);
    case "segment":
      return writeDeltas(writer.varint(item.segment), item.refs);
    case "extentBytes":
      return writeDeltas(writer.varint(item.segment), item.bytes);
    case "logRun":
      return writeSigned(writeSigned(writer.varint(item.run), item.extentsDelta), item.bytesDelta);
    case "regions":
      writer.varint(item.ino).varints(item.indexes);
      return undefined;
    case "marks":
    case "reconnect":
      return writer.varint(item.ino);
    case "folder":
      return writeMoment(writer.varint(item.parent).latin1(item.name).varint(item.mode), item.time);
    case "ifUnchanged":
      return writer.varint(item.ino).varint(item.mark);
    case "xattrs":
      writer.varint(item.ino).varint(item.names.length);
      for (const name of item.names) writer.utf8(name);
      return undefined;
    case "quota":
      return writeSigned(writeSigned(writeAccount(writer, item.account), item.difference.bytes), item.difference.inodes);
    case "indexEntry":
      return writeFingerprint(writer, item);
    case "backReference":
      return writer.varint(item.segment).varint(item.ino).varint(item.index);
    case "waitingFiles":
      return writeSigned(writer, item.delta);
    case "derivedKey":
      return writer.latin1(item.key);
    case "derivedSum":
      return writeSum(writer.latin1(item.key), item.difference);
    case "queue":
      return writer.latin1(item.key).list(item.deltas, writeSigned);
    case "counters":
      return writer.varint(item.nextInodeCount).varint(item.nextSegment);
  }
}

function readInodeItem(reader: ByteReader): MendItem {
  const ino = readInodeNumber(reader);
  const nlinkDelta = readSigned(reader);
  const entryDelta = readSigned(reader);
  const allocatedDelta = readSigned(reader);
  const parent = reader.varint() as InodeNumber | 0;
  return { kind: "inode", ino, nlinkDelta, entryDelta, allocatedDelta, parent };
}

function readItem(reader: ByteReader): MendItem {
  const kind = kinds[reader.u8()] ?? corrupt("a repair is of unknown kind");
  switch (kind) {
    case "usage":
      return { kind, name: usageNames[reader.u8()] ?? corrupt("a repair names an unknown sum"), delta: readSigned(reader) };
    case "inode":
      return readInodeItem(reader);
    case "segment":
      return { kind, segment: readSegmentId(reader), refs: readDeltas(reader) };
    case "extentBytes":
      return { kind, segment: readSegmentId(reader), bytes: readDeltas(reader) };
    case "logRun":
      return { kind, run: reader.varint(), extentsDelta: readSigned(reader), bytesDelta: readSigned(reader) };
    case "regions":
      return { kind, ino: readInodeNumber(reader), indexes: reader.varints() };
    case "marks":
    case "reconnect":
      return { kind, ino: readInodeNumber(reader) };
    case "reconnectIn":
      return { kind: "reconnect", ino: readInodeNumber(reader), parent: readInodeNumber(reader) };
    case "folder":
      return { kind, parent: readInodeNumber(reader), name: reader.latin1() as Name, mode: reader.varint(), time: readMoment(reader) };
    case "ifUnchanged":
      return { kind, ino: readInodeNumber(reader), mark: reader.varint() };
    case "xattrs":
      return { kind, ino: readInodeNumber(reader), names: readList(reader, reader.varint(), () => reader.utf8()) };
    case "quota":
      return { kind, account: readAccount(reader), difference: { bytes: readSigned(reader), inodes: readSigned(reader) } };
    case "indexEntry":
      return { kind, ...readFingerprint(reader) };
    case "backReference":
      return { kind, segment: readSegmentId(reader), ino: readInodeNumber(reader), index: reader.varint() };
    case "waitingFiles":
      return { kind, delta: readSigned(reader) };
    case "derivedKey":
      return { kind, key: reader.latin1() };
    case "derivedSum":
      return { kind, key: reader.latin1(), difference: readSum(reader) };
    case "queue":
      return { kind, key: reader.latin1(), deltas: readList(reader, reader.varint(), readSigned) };
    case "counters":
      return { kind, nextInodeCount: reader.varint(), nextSegment: reader.varint() };
  }
}

export function writeMend(writer: ByteWriter, command: Mend): void {
  writer.list(command.items, writeItem);
}

export function readMend(reader: ByteReader): Mend {
  return { type: "mend", items: readList(reader, reader.varint(), readItem) };
}
