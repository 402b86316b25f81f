/**
 * The records and the command by which space is freed (docs/adr/0108-back-references.md). Their
 * keys are in keys.ts. Each record begins with its version, 1 (v = varint).
 *
 *     homes         | as in homes.ts |
 *     left place    | segment v | fragmentBytes v |
 *     first pass    | 1: it has ended | or | 0 | ino v | region v | cut v | passed bytes v |
 *     zombie bytes  | bytes v |
 *     command       | kind 1 | the fields of the step; each list has its count first |
 */
import { CfsError } from "@cfs/core";
import type { ByteReader, ByteWriter, SegmentId } from "@cfs/core";
import type { Swap } from "../commands.ts";
import { readSegmentId } from "../format/content-format.ts";
import { readSwap, writeSwap } from "../format/publish-format.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readInodeNumber } from "../format/record-format.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { RecordKind } from "../state/record-cache.ts";
import { readHomes, writeHomes } from "./homes.ts";
import type { Homes, RegionId } from "./homes.ts";

/** Of each list in a command. */
export const reclaimItemsMax: number = 4096;

/** What lay at a place that no record names any more, and may still lie there. */
export interface LeftFragment {
  readonly segment: SegmentId;
  readonly fragmentBytes: number;
}

/** The last region or version that has its references, and the bytes of all up to there. */
export type ReferencePass = (RegionId & { readonly cut: number; readonly passedBytes: number }) | "ended";

export type ReclaimStep =
  /** The fragments of these dead segments are freed, except on some drives. */
  | { readonly kind: "drop"; readonly segments: readonly SegmentId[]; readonly absentDrives: readonly number[] }
  /** Entries of left places or of candidates go. */
  | { readonly kind: "unlist"; readonly keys: readonly KvKey[] }
  /** Further users follow a copy that is published. */
  | { readonly kind: "follow"; readonly swaps: readonly Swap[] }
  | { readonly kind: "pass"; readonly regions: Homes; readonly pass: ReferencePass }
  /** The sum counted so much when there was no zombie. */
  | { readonly kind: "zombieBytes"; readonly excessBytes: number };

/** Only with `rulesWithReferences`. */
export interface Reclaim {
  readonly type: "reclaim";
  readonly step: ReclaimStep;
}

/** The numbers are on disk: never changed. */
const stepKinds = ["drop", "unlist", "follow", "pass", "zombieBytes"] as const;

const readNumber = (reader: ByteReader): number => reader.varint();

function writePass(writer: ByteWriter, pass: ReferencePass): void {
  if (pass === "ended") writer.u8(1);
  else writer.u8(0).varint(pass.ino).varint(pass.index).varint(pass.cut).varint(pass.passedBytes);
}

function readPass(reader: ByteReader): ReferencePass {
  const kind = reader.u8();
  if (kind > 0) return kind === 1 ? "ended" : corrupt("the first pass for references is in an unknown stage");
  return { ino: readInodeNumber(reader), index: reader.varint(), cut: reader.varint(), passedBytes: reader.varint() };
}

export const homesCodec: RecordCodec<Homes> = recordCodec("the homes of a segment", writeHomes, readHomes);
export const referencePassCodec: RecordCodec<ReferencePass> = recordCodec("the first pass for references", writePass, readPass);
export const zombieBytesCodec: RecordCodec<number> = recordCodec("the sum of zombies", (writer, bytes) => writer.varint(bytes), readNumber);
export const leftFragmentCodec: RecordCodec<LeftFragment> = recordCodec<LeftFragment>(
  "a left place",
  (writer, { segment, fragmentBytes }) => writer.varint(segment).varint(fragmentBytes),
  (reader) => ({ segment: readSegmentId(reader), fragmentBytes: reader.varint() }),
);

/** A damaged record counts as missing, so it stops no command. */
export function decodeOrNull<Value>({ decode }: Pick<RecordCodec<Value>, "decode">, bytes: Uint8Array | null): Value | null {
  try {
    return bytes === null ? null : decode(bytes);
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    return null;
  }
}

export function lenientKind<Key, Value>(keyOf: (key: Key) => KvKey, codec: RecordCodec<Value>): RecordKind<Key, Value | null> {
  return { keyOf, encode: (value) => codec.encode(value as Value), decode: (bytes) => decodeOrNull(codec, bytes) };
}

export function writeReclaim(writer: ByteWriter, { step }: Reclaim): void {
  writer.u8(stepKinds.indexOf(step.kind));
  switch (step.kind) {
    case "drop":
      return void writer.varints(step.segments).varints(step.absentDrives);
    case "unlist":
      return void writer.list(step.keys, (_, key) => writer.latin1(key));
    case "follow":
      return void writer.list(step.swaps, writeSwap);
    case "pass":
      writeHomes(writer, step.regions);
      return writePass(writer, step.pass);
    case "zombieBytes":
      return void writer.varint(step.excessBytes);
  }
}

function readStep(reader: ByteReader): ReclaimStep {
  const kind = stepKinds[reader.u8()] ?? corrupt("a step that frees space has an unknown kind");
  const list = <Item>(read: (reader: ByteReader) => Item): Item[] => readUpTo(reader, reclaimItemsMax, read);
  switch (kind) {
    case "drop":
      return { kind, segments: list(readSegmentId), absentDrives: readUpTo(reader, 64 * reclaimItemsMax, readNumber) };
    case "unlist":
      return { kind, keys: list(() => reader.latin1()) };
    case "follow":
      return { kind, swaps: list(readSwap) };
    case "pass":
      return { kind, regions: readHomes(reader), pass: readPass(reader) };
    case "zombieBytes":
      return { kind, excessBytes: reader.varint() };
  }
}

export function readReclaim(reader: ByteReader): Reclaim {
  return { type: "reclaim", step: readStep(reader) };
}
