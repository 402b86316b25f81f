/**
 * Binary form of the records and the command of deduplication (v = varint). Their keys are in
 * keys.ts. Each record begins with its version, 1.
 *
 *     head            | arrivals v | files v | bytes v | round v | searchedTo + 1 v, or 0 |
 *     waiting file    | ino v | arrival v | begin v | end v |
 *     index entry     | segment v | chunkIndex v |
 *     back reference  | count of extents v |
 *     cold progress   | count v | number v … |
 *     command         | kind 1 | the fields of the change; each list has its count first |
 */
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { readFingerprint, readSegmentId, writeFingerprint } from "../format/content-format.ts";
import { readNewSegment, readSwap, writeNewSegment, writeSwap } from "../format/publish-format.ts";
import { readList, readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readInodeNumber } from "../format/record-format.ts";
import { coldProgressMax, dedupeFilesMax } from "./dedupe-records.ts";
import type { ChangeDedupe, ChunkId, DedupeChange, DedupeHead, QueuedFile } from "./dedupe-records.ts";

/** The numbers are on disk: never changed. */
const changeKinds = ["store", "share", "advance", "search", "coldProgress"] as const;

const writeNumber = (writer: ByteWriter, number: number): ByteWriter => writer.varint(number);
const readNumber = (reader: ByteReader): number => reader.varint();

function writeWaiting(writer: ByteWriter, { ino, arrival, beginBytes, endBytes }: QueuedFile): void {
  writer.varint(ino).varint(arrival).varint(beginBytes).varint(endBytes);
}

function readWaiting(reader: ByteReader): QueuedFile {
  return { ino: readInodeNumber(reader), arrival: reader.varint(), beginBytes: reader.varint(), endBytes: reader.varint() };
}

export const waitingFileCodec: RecordCodec<QueuedFile> = recordCodec("a file that waits for deduplication", writeWaiting, readWaiting);
export const backReferenceCodec: RecordCodec<number> = recordCodec("a back reference", writeNumber, readNumber);

export const dedupeHeadCodec: RecordCodec<DedupeHead> = recordCodec<DedupeHead>(
  "the head of deduplication",
  (writer, { arrivals, waitingFiles, waitingBytes, searchRound, searchedTo }) => {
    writer.varint(arrivals).varint(waitingFiles).varint(waitingBytes).varint(searchRound);
    writer.varint(searchedTo === null ? 0 : searchedTo + 1);
  },
  (reader) => {
    const sums = { arrivals: reader.varint(), waitingFiles: reader.varint(), waitingBytes: reader.varint() };
    const [searchRound, next] = [reader.varint(), reader.varint()];
    return { ...sums, searchRound, searchedTo: next === 0 ? null : ((next - 1) as InodeNumber) };
  },
);

export const indexEntryCodec: RecordCodec<ChunkId> = recordCodec<ChunkId>(
  "an entry of the chunk index",
  (writer, { segment, chunkIndex }) => writer.varint(segment).varint(chunkIndex),
  (reader) => ({ segment: readSegmentId(reader), chunkIndex: reader.varint() }),
);

export const coldProgressCodec: RecordCodec<readonly number[]> = recordCodec<readonly number[]>(
  "the progress of recompression",
  (writer, numbers) => writer.varints(numbers),
  (reader) => readUpTo(reader, coldProgressMax, readNumber),
);

export function writeChangeDedupe(writer: ByteWriter, { change }: ChangeDedupe): void {
  writer.u8(changeKinds.indexOf(change.kind));
  switch (change.kind) {
    case "store":
      writeNewSegment(writer, change.segment);
      writer.list(change.fingerprints, writeFingerprint);
      return void writer.list(change.swaps, writeSwap);
    case "share":
      return void writer.list(change.swaps, writeSwap);
    case "advance":
      return void writer.list(change.files, writeWaiting);
    case "search":
      return void writer.varint(change.round).u8(Number(change.isLast)).varints(change.inos);
    case "coldProgress":
      return void writer.varints(change.numbers);
  }
}

function readChange(reader: ByteReader): DedupeChange {
  const kind = changeKinds[reader.u8()] ?? corrupt("a step of deduplication has an unknown kind");
  switch (kind) {
    case "store": {
      const [segment, fingerprints] = [readNewSegment(reader), readList(reader, reader.varint(), readFingerprint)];
      return { kind, segment, fingerprints, swaps: readList(reader, reader.varint(), readSwap) };
    }
    case "share":
      return { kind, swaps: readList(reader, reader.varint(), readSwap) };
    case "advance":
      return { kind, files: readUpTo(reader, dedupeFilesMax, readWaiting) };
    case "search":
      return { kind, round: reader.varint(), isLast: reader.u8() !== 0, inos: readUpTo(reader, dedupeFilesMax, readInodeNumber) };
    case "coldProgress":
      return { kind, numbers: readUpTo(reader, coldProgressMax, readNumber) };
  }
}

export function readChangeDedupe(reader: ByteReader): ChangeDedupe {
  return { type: "changeDedupe", change: readChange(reader) };
}
