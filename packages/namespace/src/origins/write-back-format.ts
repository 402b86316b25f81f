/**
 * Binary form of the records and steps of write-back (v = varint). Records begin with their
 * version.
 *
 *     waiting   | has 1 | firstSerial v | lastSerial v | firstMs v | lastMs v |
 *     inode     | waiting | etag | size v | heldKey | and after a rename: serial v | innerSerial v | depth v | oldKey |
 *     key       | etag | waiting | holder v | holdCount v | token | uploadId | isAsked 1 |
 *     copy      | id v |
 *     doubt     | untilMs v |
 *     step      | 0 | ino v |   | 1 | count v | ino v | … | time |   | 2 | ino v | key | token | uploadId |
 *               | 3 | key | etag | isAsked 1 |   | 4 | ino v | key | etag | serial v | time |
 *               | 5 | count v | keys | serial v |   | 6 | directory v | count v | names | isLast 1 |
 *               | 7 | directory v | ino v | key | folder v | has 1 | file | uid v | gid v | time |
 *               | 8 | ino v | copy v | offset v | time |   | 9 | copy v |   | 10 | key | etag | untilMs v |
 *
 * Invariant: a decoder gives a record whose every field is in range, or throws CORRUPT.
 */
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { readFlags, readMoment, readName, writeMoment } from "../format/command-parts.ts";
import { readOptional, readUpTo, recordCodec, writeOptional } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readId, readInodeNumber } from "../format/record-format.ts";
import { originItemsMax } from "./origin-records.ts";
import type { ImportedFile } from "./origin-records.ts";
import type { OwnKey, UnsentInode, Waiting, WriteBackStep } from "./write-back-records.ts";

/** The numbers are on disk: never changed. */
const stepKinds = ["claim", "release", "begin", "learn", "sent", "forget", "follow", "conflict", "freeze", "thaw", "doubt"] as const;

function writeWaiting(writer: ByteWriter, { firstSerial, lastSerial, firstMs, lastMs }: Waiting): void {
  writer.varint(firstSerial).varint(lastSerial).varint(firstMs).varint(lastMs);
}

function readWaiting(reader: ByteReader): Waiting {
  return { firstSerial: reader.varint(), lastSerial: reader.varint(), firstMs: reader.varint(), lastMs: reader.varint() };
}

export function writeImportedFile(writer: ByteWriter, { name, ino, sizeBytes, mtime, etag }: ImportedFile): void {
  writeMoment(writer.latin1(name).varint(ino).varint(sizeBytes), mtime);
  writer.latin1(etag);
}

export function readImportedFile(reader: ByteReader): ImportedFile {
  return {
    name: readName(reader),
    ino: readInodeNumber(reader),
    sizeBytes: reader.varint(),
    mtime: readMoment(reader),
    etag: reader.latin1(),
  };
}

export const unsentInodeCodec: RecordCodec<UnsentInode> = recordCodec<UnsentInode>(
  "an unsent file of an origin",
  (writer, { waiting, etag, sizeBytes, heldKey, move }) => {
    writeOptional(writer, waiting, writeWaiting);
    writer.latin1(etag).varint(sizeBytes).latin1(heldKey);
    if (move !== undefined) writer.varint(move.serial).varint(move.innerSerial).varint(move.depth).latin1(move.oldKey);
  },
  (reader) => ({
    waiting: readOptional(reader, readWaiting),
    etag: reader.latin1(),
    sizeBytes: reader.varint(),
    heldKey: reader.latin1(),
    ...(reader.remaining > 0 && {
      move: { serial: reader.varint(), innerSerial: reader.varint(), depth: reader.varint(), oldKey: reader.latin1() },
    }),
  }),
);

export const ownKeyCodec: RecordCodec<OwnKey> = recordCodec<OwnKey>(
  "a changed key of an origin",
  (writer, { etag, gone, holder, holdCount, token, uploadId, isAsked }) => {
    writeOptional(writer.latin1(etag), gone, writeWaiting);
    writer.varint(holder).varint(holdCount).latin1(token).latin1(uploadId).u8(Number(isAsked));
  },
  (reader) => ({
    etag: reader.latin1(),
    gone: readOptional(reader, readWaiting),
    holder: reader.varint() as InodeNumber | 0,
    holdCount: reader.varint(),
    token: reader.latin1(),
    uploadId: reader.latin1(),
    isAsked: readFlags(reader, 1) === 1,
  }),
);

export const frozenCopyCodec: RecordCodec<number> = recordCodec<number>(
  "a frozen copy of an origin",
  (writer, id) => writer.varint(id),
  (reader) => reader.varint(),
);

export const doubtCodec: RecordCodec<number> = recordCodec<number>(
  "a doubt of an origin",
  (writer, untilMs) => writer.varint(untilMs),
  (reader) => reader.varint(),
);

export function writeStep(writer: ByteWriter, step: WriteBackStep): void {
  writer.u8(stepKinds.indexOf(step.kind));
  switch (step.kind) {
    case "claim":
      return void writer.varint(step.ino);
    case "release":
      return writeMoment(writer.varints(step.inos), step.time);
    case "begin":
      return void writer.varint(step.ino).latin1(step.key).latin1(step.token).latin1(step.uploadId);
    case "learn":
      return void writer.latin1(step.key).latin1(step.etag).u8(Number(step.isAsked));
    case "doubt":
      return void writer.latin1(step.key).latin1(step.etag).varint(step.untilMs);
    case "sent":
      return writeMoment(writer.varint(step.ino).latin1(step.key).latin1(step.etag).varint(step.serial), step.time);
    case "forget":
      return void writer.list(step.keys, (_, key) => writer.latin1(key)).varint(step.serial);
    case "follow":
      writer.varint(step.directory).list(step.names, (_, name) => writer.latin1(name));
      return void writer.u8(Number(step.isLast));
    case "conflict":
      writeOptional(writer.varint(step.directory).varint(step.ino).latin1(step.key).varint(step.folder), step.winner, writeImportedFile);
      return writeMoment(writer.varint(step.uid).varint(step.gid), step.time);
    case "freeze":
      return writeMoment(writer.varint(step.ino).varint(step.copy).varint(step.offsetBytes), step.time);
    case "thaw":
      return void writer.varint(step.copy);
  }
}

export function readStep(reader: ByteReader): WriteBackStep {
  const kind = stepKinds[reader.u8()] ?? corrupt("a step of write-back has an unknown kind");
  const [ino, text] = [(): InodeNumber => readInodeNumber(reader), (): string => reader.latin1()];
  switch (kind) {
    case "claim":
      return { kind, ino: ino() };
    case "release":
      return { kind, inos: readUpTo(reader, originItemsMax, ino), time: readMoment(reader) };
    case "begin":
      return { kind, ino: ino(), key: text(), token: text(), uploadId: text() };
    case "learn":
      return { kind, key: text(), etag: text(), isAsked: readFlags(reader, 1) === 1 };
    case "doubt":
      return { kind, key: text(), etag: text(), untilMs: reader.varint() };
    case "sent":
      return { kind, ino: ino(), key: text(), etag: text(), serial: reader.varint(), time: readMoment(reader) };
    case "forget":
      return { kind, keys: readUpTo(reader, originItemsMax, text), serial: reader.varint() };
    case "follow":
      return { kind, directory: ino(), names: readUpTo(reader, originItemsMax, readName), isLast: readFlags(reader, 1) === 1 };
    case "conflict": {
      const head = { directory: ino(), ino: ino(), key: text(), folder: ino(), winner: readOptional(reader, readImportedFile) };
      return { kind, ...head, uid: readId(reader), gid: readId(reader), time: readMoment(reader) };
    }
    case "freeze":
      return { kind, ino: ino(), copy: ino(), offsetBytes: reader.varint(), time: readMoment(reader) };
    case "thaw":
      return { kind, copy: ino() };
  }
}
