/**
 * Binary form of the values of keys k, s, r, H and Y, and of the command `changeSnapshots`.
 *
 * Every record but H begins with its version, 1. v = varint.
 *
 *     cuts      | kept | dropped | lastReserved v | isAdopted 1 |
 *     kept      | count v | gap to the cut before v | … |        as dropped
 *     snapshot  | name | cut v | root v | path | timeMs v | flags 1 | untilSec v, if locked |
 *               flags: 1 isScheduled, 2 locked, 4 isHeld
 *     schedule  | root v | path | everyMs v | keepCount v | keepDailyCount v |
 *     H         | 0 | absent     | 1 | the old value |     | 2 | trimmed
 *     Y         | count v | 2 × gap to the cut before + hasLog v | … |
 *
 * Invariant: lists of cuts are strictly ascending, or the decoder throws CORRUPT.
 */
import { ByteWriter, unreachable } from "@cfs/core";
import type { ByteReader } from "@cfs/core";
import { readFlags, readName } from "../format/command-parts.ts";
import { cutMax, isVersioned } from "../format/keys.ts";
import { readList, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readInodeNumber } from "../format/record-format.ts";
import { readDate } from "../keep/keep-format.ts";
import type { ChangeSnapshots, Cuts, Schedule, Snapshot, SnapshotChange, Version, VersionId, VersionMark } from "./snapshot-records.ts";

const shared = new ByteWriter(8192);
/** The positions are on disk: never changed. */
const kinds = ["reserve", "keep", "add", "remove", "drop", "sweep", "swept", "trim", "adopt", "schedule", "unschedule"] as const;

function cutAfter(before: number, gap: number): number {
  return gap === 0 || before + gap > cutMax ? corrupt("the number of a cut is out of range") : before + gap;
}

export function readCut(reader: ByteReader): number {
  return cutAfter(0, reader.varint());
}

function writeCutList(writer: ByteWriter, cuts: readonly number[]): ByteWriter {
  writer.varint(cuts.length);
  cuts.forEach((cut, at) => writer.varint(cut - (cuts[at - 1] ?? 0)));
  return writer;
}

function readCutList(reader: ByteReader): number[] {
  let cut = 0;
  return readList(reader, reader.varint(), () => (cut = cutAfter(cut, reader.varint())));
}

export const cutsCodec: RecordCodec<Cuts> = recordCodec<Cuts>(
  "the record of cuts",
  (writer, { kept, dropped, lastReserved, isAdopted }) =>
    writeCutList(writeCutList(writer, kept), dropped).varint(lastReserved).u8(Number(isAdopted)),
  (reader) => ({
    kept: readCutList(reader),
    dropped: readCutList(reader),
    lastReserved: reader.varint(),
    isAdopted: readFlags(reader, 1) === 1,
  }),
);

function writeSnapshot(writer: ByteWriter, { name, cut, root, path, timeMs, isScheduled, lock }: Snapshot): ByteWriter {
  writer.latin1(name).varint(cut).varint(root).latin1(path).varint(timeMs);
  return lock === undefined ? writer.u8(Number(isScheduled)) : writer.u8(Number(isScheduled) + (lock.isHeld ? 6 : 2)).varint(lock.untilSec);
}

function readSnapshot(reader: ByteReader): Snapshot {
  const head = { name: readName(reader), cut: readCut(reader), root: readInodeNumber(reader), path: reader.latin1() };
  const [timeMs, flags] = [reader.varint(), readFlags(reader, 7)];
  const snapshot = { ...head, timeMs, isScheduled: (flags & 1) !== 0 };
  return flags < 2 ? snapshot : { ...snapshot, lock: { untilSec: readDate(reader), isHeld: (flags & 4) !== 0 } };
}

export const snapshotCodec: RecordCodec<Snapshot> = recordCodec("the record of a snapshot", writeSnapshot, readSnapshot);

/** No period is 0. So a 0 in its place announces `resumesMs`, and the period follows that. */
function writeSchedule(writer: ByteWriter, { root, path, everyMs, keepCount, keepDailyCount, resumesMs = 0 }: Schedule): ByteWriter {
  writer.varint(root).latin1(path);
  if (resumesMs > 0 || everyMs === 0) writer.varint(0).varint(resumesMs);
  return writer.varint(everyMs).varint(keepCount).varint(keepDailyCount);
}

function readSchedule(reader: ByteReader): Schedule {
  const [root, path, first] = [readInodeNumber(reader), reader.latin1(), reader.varint()];
  const [resumesMs, everyMs] = first === 0 ? [reader.varint(), reader.varint()] : [0, first];
  return { root, path, everyMs, keepCount: reader.varint(), keepDailyCount: reader.varint(), ...(resumesMs > 0 && { resumesMs }) };
}

export const scheduleCodec: RecordCodec<Schedule> = recordCodec("the record of a schedule", writeSchedule, readSchedule);

export function encodeVersion(version: Version): Uint8Array {
  if (typeof version === "string") return Uint8Array.of(version === "absent" ? 0 : 2);
  return shared.begin().u8(1).raw(version).take();
}

/** Returns a copy, because a value from the store may share its memory with many others. */
export function decodeVersion(bytes: Uint8Array): Version {
  if (bytes[0] === 1) return new Uint8Array(bytes.subarray(1));
  if (bytes.length !== 1 || (bytes[0] !== 0 && bytes[0] !== 2)) corrupt("a version of a record is of unknown kind");
  return bytes[0] === 0 ? "absent" : "trimmed";
}

function writeMarks(writer: ByteWriter, marks: readonly VersionMark[]): void {
  writer.varint(marks.length);
  marks.forEach(({ cut, hasLog }, at) => writer.varint(2 * (cut - (marks[at - 1]?.cut ?? 0)) + Number(hasLog)));
}

function readMarks(reader: ByteReader): readonly VersionMark[] {
  let cut = 0;
  return readList(reader, reader.varint(), () => {
    const coded = reader.varint();
    cut = cutAfter(cut, Math.floor(coded / 2));
    return { cut, hasLog: coded % 2 === 1 };
  });
}

export const marksCodec: RecordCodec<readonly VersionMark[]> = recordCodec("a list of versions", writeMarks, readMarks);

function readVersionId(reader: ByteReader): VersionId {
  const [cut, key] = [readCut(reader), reader.latin1()];
  return isVersioned(key) ? { cut, key } : corrupt("a record of this kind has no versions");
}

export function writeChangeSnapshots(writer: ByteWriter, { change }: ChangeSnapshots): void {
  writer.u8(kinds.indexOf(change.kind));
  switch (change.kind) {
    case "reserve":
    case "keep":
    case "swept":
      return void writer.varint(change.cut);
    case "add":
      return void writeSnapshot(writer, change.snapshot);
    case "remove":
      return void writer.latin1(change.name);
    case "drop":
      return void writeCutList(writer, change.cuts);
    case "sweep":
    case "trim":
      writer.varint(change.versions.length);
      return change.versions.forEach(({ cut, key }) => writer.varint(cut).latin1(key));
    case "adopt":
      writer.varint(change.names.length);
      return change.names.forEach(({ parent, name }) => writer.varint(parent).latin1(name));
    case "schedule":
      return void writeSchedule(writer, change.schedule);
    case "unschedule":
      return void writer.varint(change.root);
    default:
      return unreachable(change, "change of snapshots");
  }
}

function readSnapshotChange(reader: ByteReader): SnapshotChange {
  const kind = kinds[reader.u8()] ?? corrupt("a change of snapshots is of unknown kind");
  switch (kind) {
    case "reserve":
    case "keep":
    case "swept":
      return { kind, cut: readCut(reader) };
    case "add":
      return { kind, snapshot: readSnapshot(reader) };
    case "remove":
      return { kind, name: readName(reader) };
    case "drop":
      return { kind, cuts: readCutList(reader) };
    case "sweep":
    case "trim":
      return { kind, versions: readList(reader, reader.varint(), readVersionId) };
    case "adopt":
      return { kind, names: readList(reader, reader.varint(), () => ({ parent: readInodeNumber(reader), name: readName(reader) })) };
    case "schedule":
      return { kind, schedule: readSchedule(reader) };
    case "unschedule":
      return { kind, root: readInodeNumber(reader) };
  }
}

export function readChangeSnapshots(reader: ByteReader): ChangeSnapshots {
  return { type: "changeSnapshots", change: readSnapshotChange(reader) };
}
