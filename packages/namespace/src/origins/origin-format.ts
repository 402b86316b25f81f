/**
 * Binary form of the mark, of the records with key o, and of the command `changeOrigin`
 * (v = varint). Each record and the mark begin with their version, 1.
 *
 *     mark      | id v | key | etag | serial v |
 *     sums      | each figure of `noOriginSums` v | … |
 *     fill      | count v | ranges |             range  | ino v | offset v | length v |
 *     skipped   | count v | count v | keys |
 *     command   | 0 | has 1 | settings |   | 1 | count v |   | 2 | directory v | has 1 | mark | hasWriteBack 1 |
 *               | 3 | directory v | uid v | gid v | time | count v | name, ino v, has 1, heir | … |
 *                   | count v | name, ino v, size v, mtime, etag | … |
 *               | 4 | directory v | has 1 | skipped |
 *               | 5 | id v | segment | count v | range, source, serial v | … |
 *               | 6 | id v | count v | ranges | count v | number v | … |   | 7 | id v | step |
 *
 * Invariant: a decoder gives a record whose every field is in range, or throws CORRUPT.
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readFlags, readMoment, readName, writeMoment } from "../format/command-parts.ts";
import { readSource, writeSource } from "../format/content-format.ts";
import { readNewSegment, writeNewSegment } from "../format/publish-format.ts";
import { readList, readOptional, readUpTo, recordCodec, writeOptional } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readClientId, readId, readInodeNumber } from "../format/record-format.ts";
import { noOriginSums, originItemsMax, skippedKeysMax } from "./origin-records.ts";
import type { ChangeOrigin, OriginChange, OriginMark, OriginRange, OriginSums, SkippedKeys } from "./origin-records.ts";
import { readImportedFile, readStep, writeImportedFile, writeStep } from "./write-back-format.ts";

/** The numbers are on disk: never changed. */
const changeKinds = ["settings", "numbers", "top", "files", "listed", "fill", "evict", "step"] as const;

function writeMark(writer: ByteWriter, { id, key, etag, serial }: OriginMark): void {
  writer.varint(id).latin1(key).latin1(etag).varint(serial);
}

function readMark(reader: ByteReader): OriginMark {
  return { id: reader.varint(), key: reader.latin1(), etag: reader.latin1(), serial: reader.varint() };
}

function writeRange(writer: ByteWriter, { ino, offsetBytes, lengthBytes }: OriginRange): void {
  writer.varint(ino).varint(offsetBytes).varint(lengthBytes);
}

function readRange(reader: ByteReader): OriginRange {
  return { ino: readInodeNumber(reader), offsetBytes: reader.varint(), lengthBytes: reader.varint() };
}

function writeSkipped(writer: ByteWriter, { count, keys }: SkippedKeys): void {
  writer.varint(count).varint(keys.length);
  for (const key of keys) writer.latin1(key);
}

function readSkipped(reader: ByteReader): SkippedKeys {
  return { count: reader.varint(), keys: readUpTo(reader, skippedKeysMax, () => reader.latin1()) };
}

export const originMarkCodec: RecordCodec<OriginMark> = recordCodec("the mark of an origin", writeMark, readMark);
export const skippedKeysCodec: RecordCodec<SkippedKeys> = recordCodec("the skipped keys of a directory", writeSkipped, readSkipped);

export const originSettingsCodec: RecordCodec<Uint8Array> = recordCodec<Uint8Array>(
  "the settings of origins",
  (writer, settings) => writer.bytes(settings),
  (reader) => Uint8Array.from(reader.bytes()),
);

/** The order is on disk: never changed. */
const sumNames = Object.keys(noOriginSums) as (keyof OriginSums)[];

export const originSumsCodec: RecordCodec<OriginSums> = recordCodec<OriginSums>(
  "the sums of an origin",
  (writer, sums) => {
    for (const name of sumNames) writer.varint(sums[name]);
  },
  (reader) => ({ ...noOriginSums, ...Object.fromEntries(sumNames.map((name) => [name, reader.varint()])) }),
);

export const fillCodec: RecordCodec<readonly OriginRange[]> = recordCodec<readonly OriginRange[]>(
  "a fill of an origin",
  (writer, ranges) => writer.list(ranges, writeRange),
  (reader) => readUpTo(reader, originItemsMax, readRange),
);

function writeFiles(writer: ByteWriter, { directory, uid, gid, time, removed, added }: OriginChange & { readonly kind: "files" }): void {
  writeMoment(writer.varint(directory).varint(uid).varint(gid), time);
  writer.varint(removed.length);
  for (const { name, ino, heir } of removed) writeOptional(writer.latin1(name).varint(ino), heir, (_, id) => writer.latin1(id));
  writer.list(added, writeImportedFile);
}

function readFiles(reader: ByteReader): OriginChange {
  const head = { directory: readInodeNumber(reader), uid: readId(reader), gid: readId(reader), time: readMoment(reader) };
  const removed = readUpTo(reader, originItemsMax, () => ({
    name: readName(reader),
    ino: readInodeNumber(reader),
    heir: readOptional(reader, readClientId),
  }));
  const added = readUpTo(reader, originItemsMax, readImportedFile);
  return { kind: "files", ...head, removed, added };
}

export function writeChangeOrigin(writer: ByteWriter, { change }: ChangeOrigin): void {
  writer.u8(changeKinds.indexOf(change.kind));
  switch (change.kind) {
    case "settings":
      return writeOptional(writer, change.settings, (_, settings) => writer.bytes(settings));
    case "numbers":
      return void writer.varint(change.count);
    case "top":
      writeOptional(writer.varint(change.directory), change.mark, writeMark);
      return void writer.u8(Number(change.hasWriteBack === true));
    case "files":
      return writeFiles(writer, change);
    case "listed":
      return writeOptional(writer.varint(change.directory), change.skipped, writeSkipped);
    case "fill":
      writeNewSegment(writer.varint(change.id), change.segment);
      return void writer.list(change.pieces, (_, piece) => {
        writeRange(writer, piece);
        writeSource(writer, piece.source);
        writer.varint(piece.serial);
      });
    case "evict":
      return void writer.varint(change.id).list(change.ranges, writeRange).varints(change.fills);
    case "step":
      return writeStep(writer.varint(change.id), change.step);
  }
}

function readChange(reader: ByteReader): OriginChange {
  const kind = changeKinds[reader.u8()] ?? corrupt("a change of an origin has an unknown kind");
  switch (kind) {
    case "settings":
      return { kind, settings: readOptional(reader, () => reader.bytes()) };
    case "numbers":
      return { kind, count: reader.varint() };
    case "top":
      return {
        kind,
        directory: readInodeNumber(reader),
        mark: readOptional(reader, readMark),
        ...(readFlags(reader, 1) === 1 && { hasWriteBack: true }),
      };
    case "files":
      return readFiles(reader);
    case "listed":
      return { kind, directory: readInodeNumber(reader), skipped: readOptional(reader, readSkipped) };
    case "fill": {
      const head = { id: reader.varint(), segment: readNewSegment(reader) };
      return {
        kind,
        ...head,
        pieces: readList(reader, reader.varint(), () => ({ ...readRange(reader), source: readSource(reader), serial: reader.varint() })),
      };
    }
    case "evict":
      return {
        kind,
        id: reader.varint(),
        ranges: readUpTo(reader, originItemsMax, readRange),
        fills: readUpTo(reader, originItemsMax, () => reader.varint()),
      };
    case "step":
      return { kind, id: reader.varint(), step: readStep(reader) };
  }
}

export function readChangeOrigin(reader: ByteReader): ChangeOrigin {
  return { type: "changeOrigin", change: readChange(reader) };
}
