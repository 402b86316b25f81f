/**
 * The damage that a shard knows and could not repair (docs/adr/0156-stored-damage.md). Each record
 * begins with its version, 1 (v = varint).
 *
 *     head     | fragmentCount v | texts |
 *     fragment | reason |
 *     command  | count v | segment v | fragment 1 | has reason 1 | reason | … | has texts 1 | texts |
 *     texts    | count v | text | … |
 */
import type { ByteReader, ByteWriter, SegmentId } from "@cfs/core";
import { readOptional, readUpTo, recordCodec, writeOptional } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";

/** Of one shard. A check finds all the others. */
export const contradictionsMax = 100;
export const damageChangesMax = 1_000;

export interface DamageHead {
  readonly fragmentCount: number;
  /** For people: what commands have met since the last check that found nothing. */
  readonly contradictions: readonly string[];
}

export interface UnrepairedFragment {
  readonly segment: SegmentId;
  readonly fragment: number;
  /** For people: why its repair has failed. */
  readonly reason: string;
}

export interface DamageChange extends Omit<UnrepairedFragment, "reason"> {
  /** Null ends the damage. */
  readonly reason: string | null;
}

/** Only with `rulesWithStoredDamage`. */
export interface ChangeDamage {
  readonly type: "changeDamage";
  readonly fragments: readonly DamageChange[];
  /** Null leaves them as they are. */
  readonly contradictions: readonly string[] | null;
}

const writeText = (writer: ByteWriter, text: string): unknown => writer.utf8(text);
const readText = (reader: ByteReader): string => reader.utf8();
const writeTexts = (writer: ByteWriter, texts: readonly string[]): unknown => writer.list(texts, writeText);
const readTexts = (reader: ByteReader): string[] => readUpTo(reader, contradictionsMax, readText);

export const damageHeadCodec: RecordCodec<DamageHead> = recordCodec(
  "the list of damage",
  (writer, { fragmentCount, contradictions }) => writeTexts(writer.varint(fragmentCount), contradictions),
  (reader) => ({ fragmentCount: reader.varint(), contradictions: readTexts(reader) }),
);

export const damageReasonCodec: RecordCodec<string> = recordCodec("the record of a damaged fragment", writeText, readText);

function readChange(reader: ByteReader): DamageChange {
  return { segment: reader.varint() as SegmentId, fragment: reader.u8(), reason: readOptional(reader, readText) };
}

export function writeChangeDamage(writer: ByteWriter, { fragments, contradictions }: ChangeDamage): void {
  writer.list(fragments, (_, { segment, fragment, reason }) => writeOptional(writer.varint(segment).u8(fragment), reason, writeText));
  writeOptional(writer, contradictions, writeTexts);
}

export function readChangeDamage(reader: ByteReader): ChangeDamage {
  const fragments = readUpTo(reader, damageChangesMax, readChange);
  return { type: "changeDamage", fragments, contradictions: readOptional(reader, readTexts) };
}
