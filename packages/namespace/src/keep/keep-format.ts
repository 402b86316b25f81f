/**
 * Binary form of the records with key y, and of the command `changeKeep` (v = varint).
 *
 *     settings  | version 1 | number v | count v | root v, path, keepSec v, afterSec v | … |
 *               | count v | root v, path, ttlSec v, sizeBytes v, isRestored 1 | … |
 *     sums      | version 1 | lockedCount v | heldCount v | waitingCount v |
 *     locked    | version 1 | 1 wasImmutable, 2 isHeld |
 *     waiting   | version 1 | directory v | round v | stamp | sinceSec v |
 *     target    | ino v |   | 0 | the name of a snapshot |
 *     step      | dueSec v | ino v | round v | hasNext 1 | dueSec v, stamp, sinceSec v, if so |
 *     command   | 0 | settings |   | 1 | target | untilSec v | time |
 *               | 2 | target | isHeld 1 | time |   | 3 | count v | steps |
 *               | 4 | ino v | use 1 |   | 5 | count v | ino v, time | … |
 *               | 6 | directory v | count v | ino v | … |
 *
 * Invariant: a decoder gives a record whose every field is in range, or throws CORRUPT.
 */
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { readFlags, readMoment, readName, writeMoment } from "../format/command-parts.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readInodeNumber } from "../format/record-format.ts";
import { dateSecMax, keepItemsMax, keepRootsMax, topUses } from "./keep-records.ts";
import type { ChangeKeep, KeepChange, KeepRoot, KeepSettings, KeepSums, LockedFile, WaitingFile, WaitingStep } from "./keep-records.ts";

/** The numbers are on disk: never changed. */
const changeKinds = ["settings", "date", "hold", "wait", "top", "used", "arrive"] as const;

export function readDate(reader: ByteReader): number {
  const sec = reader.varint();
  return sec > dateSecMax ? corrupt("a date lies behind the year 9999") : sec;
}

function writeSettings(writer: ByteWriter, { number, defaults, caches }: KeepSettings): void {
  writer.varint(number).varint(defaults.length);
  for (const { root, path, keepSec, afterSec } of defaults) writer.varint(root).latin1(path).varint(keepSec).varint(afterSec);
  writer.varint(caches.length);
  for (const { root, path, ttlSec, sizeBytes, isRestored } of caches)
    writer.varint(root).latin1(path).varint(ttlSec).varint(sizeBytes).u8(Number(isRestored));
}

function readSettings(reader: ByteReader): KeepSettings {
  const readRoot = (): KeepRoot => ({ root: readInodeNumber(reader), path: reader.latin1() });
  return {
    number: reader.varint(),
    defaults: readUpTo(reader, keepRootsMax, () => ({ ...readRoot(), keepSec: readDate(reader), afterSec: readDate(reader) })),
    caches: readUpTo(reader, keepRootsMax, () => ({
      ...readRoot(),
      ttlSec: readDate(reader),
      sizeBytes: reader.varint(),
      isRestored: readFlags(reader, 1) === 1,
    })),
  };
}

function writeWaiting(writer: ByteWriter, { directory, round, stamp, sinceSec }: WaitingFile): void {
  writer.varint(directory).varint(round).latin1(stamp).varint(sinceSec);
}

function readWaiting(reader: ByteReader): WaitingFile {
  return { directory: readInodeNumber(reader), round: reader.varint(), stamp: reader.latin1(), sinceSec: readDate(reader) };
}

export const keepSettingsCodec: RecordCodec<KeepSettings> = recordCodec("the settings of retention", writeSettings, readSettings);
export const waitingFileCodec: RecordCodec<WaitingFile> = recordCodec("a file that waits for its lock", writeWaiting, readWaiting);

export const keepSumsCodec: RecordCodec<KeepSums> = recordCodec<KeepSums>(
  "the sums of retention",
  (writer, { lockedCount, heldCount, waitingCount }) => writer.varint(lockedCount).varint(heldCount).varint(waitingCount),
  (reader) => ({ lockedCount: reader.varint(), heldCount: reader.varint(), waitingCount: reader.varint() }),
);

export const lockedFileCodec: RecordCodec<LockedFile> = recordCodec<LockedFile>(
  "the record of a locked file",
  (writer, { wasImmutable, isHeld }) => writer.u8(Number(wasImmutable) + 2 * Number(isHeld)),
  (reader) => {
    const flags = readFlags(reader, 3);
    return { wasImmutable: (flags & 1) !== 0, isHeld: (flags & 2) !== 0 };
  },
);

function writeStep(writer: ByteWriter, { dueSec, ino, round, next }: WaitingStep): void {
  writer.varint(dueSec).varint(ino).varint(round);
  if (next === null) writer.u8(0);
  else writer.u8(1).varint(next.dueSec).latin1(next.stamp).varint(next.sinceSec);
}

function readStep(reader: ByteReader): WaitingStep {
  const head = { dueSec: readDate(reader), ino: readInodeNumber(reader), round: reader.varint() };
  const next = readFlags(reader, 1) === 0 ? null : { dueSec: readDate(reader), stamp: reader.latin1(), sinceSec: readDate(reader) };
  return { ...head, next };
}

export function writeChangeKeep(writer: ByteWriter, { change }: ChangeKeep): void {
  writer.u8(changeKinds.indexOf(change.kind));
  if (change.kind === "settings") return writeSettings(writer, change.settings);
  if (change.kind === "wait") return void writer.list(change.steps, writeStep);
  if (change.kind === "arrive") return void writer.varint(change.directory).varints(change.inos);
  if (change.kind === "top") return void writer.varint(change.target).u8(topUses.indexOf(change.use));
  if (change.kind === "used") {
    writer.varint(change.uses.length);
    return change.uses.forEach(({ ino, time }) => writeMoment(writer.varint(ino), time));
  }
  if (typeof change.target === "number") writer.varint(change.target);
  else writer.varint(0).latin1(change.target);
  if (change.kind === "date") writer.varint(change.untilSec);
  else writer.u8(Number(change.isHeld));
  writeMoment(writer, change.time);
}

function readKeepChange(reader: ByteReader): KeepChange {
  const kind = changeKinds[reader.u8()] ?? corrupt("a change of retention has an unknown kind");
  if (kind === "settings") return { kind, settings: readSettings(reader) };
  if (kind === "wait") return { kind, steps: readUpTo(reader, keepItemsMax, readStep) };
  if (kind === "arrive") return { kind, directory: readInodeNumber(reader), inos: readUpTo(reader, keepItemsMax, readInodeNumber) };
  if (kind === "top")
    return { kind, target: readInodeNumber(reader), use: topUses[reader.u8()] ?? corrupt("a directory has an unknown use") };
  if (kind === "used")
    return { kind, uses: readUpTo(reader, keepItemsMax, () => ({ ino: readInodeNumber(reader), time: readMoment(reader) })) };
  const target = (reader.varint() as InodeNumber) || readName(reader);
  if (kind === "date") return { kind, target, untilSec: readDate(reader), time: readMoment(reader) };
  return { kind, target, isHeld: readFlags(reader, 1) === 1, time: readMoment(reader) };
}

export function readChangeKeep(reader: ByteReader): ChangeKeep {
  return { type: "changeKeep", change: readKeepChange(reader) };
}
