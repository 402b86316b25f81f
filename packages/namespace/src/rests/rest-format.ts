/**
 * The queue of the mover: parcels of file data that may lack the code or the class of their
 * directory (docs/adr/0107-healing-by-lists.md). A parcel is the first 64 MiB of each of 256 files
 * with neighbouring numbers, or one further GiB of one file. So small files share their entry.
 *
 *     c|1                     | version 1 | stamp v | walk | bytes |
 *     c|2|ino8|part4          | version 1 | changeCount v | verdict |
 *     c|3|slot8|ino8|part4    the parcel is due in that second, is ready, or is to be tried again
 *     walk      | 0: has ended, 1: begins, 2: ino v, index v, cut v |
 *     bytes     | waiting v | due v | blocked v |
 *     verdict   | dueSec v | isReady 1 | isRetried 1 | bytes |
 *     command   | stamp v | walk | count v | ino v, part v … | count v | review … |
 *     review    | ino v | part v | slot v | changeCount v | verdict |
 */
import { shardKeyCount } from "@cfs/core";
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { lenient } from "../derived/derived-format.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";
import { readFlag } from "../transaction/transaction-format.ts";

export interface Parcel {
  /** With part 0, the lowest number of its files. */
  readonly ino: number;
  readonly part: number;
}

export interface RestBytes {
  readonly waitingBytes: number;
  readonly dueBytes: number;
  readonly blockedBytes: number;
}

export interface RestVerdict extends RestBytes {
  /** Time alone can change the verdict then. 0 after a change; `restSlots.never` at most. */
  readonly dueSec: number;
  readonly isReady: boolean;
  /** Something could not move, for a reason that can end without a change of its files. */
  readonly isRetried: boolean;
}

export interface ParcelRecord extends RestVerdict {
  readonly changeCount: number;
}

export interface ListedParcel extends Parcel {
  readonly slot: number;
  readonly changeCount: number;
}

export type RestWalk = "ended" | "begins" | { readonly ino: InodeNumber; readonly index: number; readonly cut: number };

export interface RestHead extends RestBytes {
  /** Of the settings for which the walk has queued all parcels. 0: commands queue nothing. */
  readonly stamp: number;
  readonly walk: RestWalk;
}

export interface ChangeRests extends Pick<RestHead, "stamp" | "walk"> {
  readonly type: "changeRests";
  readonly noted: readonly Parcel[];
  /** A parcel that has changed since it was listed stays due. */
  readonly reviews: readonly (ListedParcel & RestVerdict)[];
}

/** They sort behind all seconds. */
export const restSlots: Readonly<Record<"never" | "ready" | "retried", number>> = { never: 2 ** 48, ready: 2 ** 49, retried: 2 ** 50 };
export const noRestBytes: RestBytes = { waitingBytes: 0, dueBytes: 0, blockedBytes: 0 };
export const atRest: ParcelRecord = { changeCount: 0, dueSec: restSlots.never, isReady: false, isRetried: false, ...noRestBytes };
export const queueOff: RestHead = { stamp: 0, walk: "ended", ...noRestBytes };
const [headRegions, partRegions, inodeSpan, parcelsMax] = [64, 1024, 256 * shardKeyCount, 1024];

export function parcelOf(ino: InodeNumber, index: number): Parcel {
  return index < headRegions
    ? { ino: ino - (ino % inodeSpan), part: 0 }
    : { ino, part: 1 + Math.floor((index - headRegions) / partRegions) };
}

/** The regions [beginIndex, endIndex) of the files from its own number up to `endIno`. */
export function boundsOf({ ino, part }: Parcel): { endIno: number; beginIndex: number; endIndex: number } {
  const endIndex = headRegions + part * partRegions;
  return { endIno: ino + (part === 0 ? inodeSpan : 1), beginIndex: Math.max(0, endIndex - partRegions), endIndex };
}

function writeBytes(writer: ByteWriter, { waitingBytes, dueBytes, blockedBytes }: RestBytes): void {
  writer.varint(waitingBytes).varint(dueBytes).varint(blockedBytes);
}

function readBytes(reader: ByteReader): RestBytes {
  return { waitingBytes: reader.varint(), dueBytes: reader.varint(), blockedBytes: reader.varint() };
}

function writeRecord(writer: ByteWriter, record: ParcelRecord): void {
  writeBytes(writer.varint(record.changeCount).varint(record.dueSec).u8(Number(record.isReady)).u8(Number(record.isRetried)), record);
}

function readRecord(reader: ByteReader): ParcelRecord {
  return {
    changeCount: reader.varint(),
    dueSec: reader.varint(),
    isReady: readFlag(reader),
    isRetried: readFlag(reader),
    ...readBytes(reader),
  };
}

function writeWalk(writer: ByteWriter, walk: RestWalk): ByteWriter {
  return typeof walk === "string"
    ? writer.u8(Number(walk === "begins"))
    : writer.u8(2).varint(walk.ino).varint(walk.index).varint(walk.cut);
}

function readWalk(reader: ByteReader): RestWalk {
  const kind = reader.u8();
  if (kind === 2) return { ino: reader.varint() as InodeNumber, index: reader.varint(), cut: reader.varint() };
  return (["ended", "begins"] as const)[kind] ?? corrupt("the walk of the mover has an unknown state");
}

const writeParcel = (writer: ByteWriter, { ino, part }: Parcel): ByteWriter => writer.varint(ino).varint(part);
const readParcel = (reader: ByteReader): Parcel => ({ ino: reader.varint(), part: reader.varint() });

export const parcelCodec: RecordCodec<ParcelRecord> = lenient(recordCodec("a parcel of the mover", writeRecord, readRecord), () => atRest);

export const restHeadCodec: RecordCodec<RestHead> = lenient(
  recordCodec<RestHead>(
    "the queue of the mover",
    (writer, head) => writeBytes(writeWalk(writer.varint(head.stamp), head.walk), head),
    (reader) => ({ stamp: reader.varint(), walk: readWalk(reader), ...readBytes(reader) }),
  ),
  () => queueOff,
);

export function writeChangeRests(writer: ByteWriter, { stamp, walk, noted, reviews }: ChangeRests): void {
  writeWalk(writer.varint(stamp), walk).list(noted, writeParcel);
  writer.list(reviews, (_, review) => writeRecord(writeParcel(writer, review).varint(review.slot), review));
}

export function readChangeRests(reader: ByteReader): ChangeRests {
  return {
    type: "changeRests",
    stamp: reader.varint(),
    walk: readWalk(reader),
    noted: readUpTo(reader, parcelsMax, readParcel),
    reviews: readUpTo(reader, parcelsMax, () => ({ ...readParcel(reader), slot: reader.varint(), ...readRecord(reader) })),
  };
}
