/**
 * The records and the command of derived keys (v = varint, s = signed varint).
 *
 *     pass     | version 1 | passed v | end v | count v | late segment v … |
 *     sum      | version 1 | mendCount v | count v | amount s … |
 *     command  | after v | passed v | count v | segment v … |
 */
import { CfsError } from "@cfs/core";
import type { ByteReader, ByteWriter, SegmentId } from "@cfs/core";
import { readSegmentId } from "../format/content-format.ts";
import { readSigned, readUpTo, recordCodec, writeSigned } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import type { KvKey } from "../kv/ordered-kv.ts";

/** The segments between `passed` and `end` lack their keys. Without this record, all do. */
export interface DerivedPass {
  readonly passed: number;
  /** The next number of a segment when the pass began. 0 when it has ended. */
  readonly end: number;
  /** Exceptions: they were being written when the pass began, and came with their keys. */
  readonly late: readonly number[];
}

export interface Sum {
  /** Negative only after damage. An error then stays the same, so a repair can come at any time. */
  readonly amounts: number[];
  /** Of two repairs of one error, only the first one counts. */
  readonly mendCount: number;
}

/** A step of the first pass. The first one only begins it. */
export interface DeriveKeys {
  readonly type: "deriveKeys";
  /** The step has no effect if the pass is elsewhere. */
  readonly after: number;
  readonly passed: number;
  /** All between the two, as listed after the pass had begun. */
  readonly segments: readonly SegmentId[];
}

export type DerivedMend =
  /** The record of its segment decides whether the key exists. */
  { readonly kind: "derivedKey"; readonly key: KvKey } | { readonly kind: "derivedSum"; readonly key: KvKey; readonly difference: Sum };

export const endedPass: DerivedPass = { passed: 0, end: 0, late: [] };
const [segmentsMax, amountsMax] = [1024, 32];

export function covers(pass: DerivedPass | null, id: SegmentId): boolean {
  return pass !== null && (id >= pass.end || id <= pass.passed || pass.late.includes(id));
}

export function writeSum(writer: ByteWriter, { mendCount, amounts }: Sum): void {
  // Replicas add in different steps, and must still store the same bytes.
  writer.varint(mendCount).list(amounts.slice(0, amounts.findLastIndex((amount) => amount !== 0) + 1), writeSigned);
}

export function readSum(reader: ByteReader): Sum {
  return { mendCount: reader.varint(), amounts: readUpTo(reader, amountsMax, readSigned) };
}

/** A damaged record reads as `instead`, because it can be made again and must stop no command. */
export function lenient<Value>({ encode, decode }: RecordCodec<Value>, instead: () => Value): RecordCodec<Value> {
  return {
    encode,
    decode(bytes) {
      try {
        return decode(bytes);
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        return instead();
      }
    },
  };
}

export const emptySum = (): Sum => ({ amounts: [], mendCount: 0 });
export const sumCodec: RecordCodec<Sum> = lenient(recordCodec("a sum over segments", writeSum, readSum), emptySum);

export const passCodec: RecordCodec<DerivedPass | null> = lenient(
  recordCodec<DerivedPass | null>(
    "the cursor of derived keys",
    (writer, pass) => pass && writer.varint(pass.passed).varint(pass.end).varints(pass.late),
    (reader) => ({ passed: reader.varint(), end: reader.varint(), late: reader.varints() }),
  ),
  () => null,
);

export function writeDeriveKeys(writer: ByteWriter, { after, passed, segments }: DeriveKeys): void {
  writer.varint(after).varint(passed).varints(segments);
}

export function readDeriveKeys(reader: ByteReader): DeriveKeys {
  return { type: "deriveKeys", after: reader.varint(), passed: reader.varint(), segments: readUpTo(reader, segmentsMax, readSegmentId) };
}
