/**
 * What the last comparison of a shard's replicas has found: the record, and the command for both
 * steps of a comparison (v = varint).
 *
 *     record      | version 1 | comparison |
 *     command     | 0 | mark v |   or   | 1 | comparison |
 *     comparison  | comparedMs v | hasMajority 1 | count v | node v | … |
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithComparison } from "../rules-version.ts";
import { readFlag } from "../transaction/transaction-format.ts";
import type { Outcome, State } from "./state.ts";

export interface Comparison {
  /** The wall time at which all replicas last took part, or at which the count began. */
  readonly comparedMs: number;
  /** The nodes whose replicas are unlike the most common one, in ascending order. */
  readonly differing: readonly number[];
  /** More than half of all replicas were equal. Otherwise nobody knows which are right. */
  readonly hasMajority: boolean;
}

export interface CompareReplicas {
  readonly type: "compareReplicas";
  /** A mark changes no record. Replicas that expect it hash their state at its entry. */
  readonly step: { readonly mark: number } | Comparison;
}

function writeComparison(writer: ByteWriter, { comparedMs, hasMajority, differing }: Comparison): void {
  writer.varint(comparedMs).u8(Number(hasMajority)).varints(differing);
}

function readComparison(reader: ByteReader): Comparison {
  return {
    comparedMs: reader.varint(),
    hasMajority: readFlag(reader),
    differing: reader.varints(),
  };
}

export const comparisonCodec: RecordCodec<Comparison> = recordCodec("the comparison of the replicas", writeComparison, readComparison);

export function writeCompareReplicas(writer: ByteWriter, { step }: CompareReplicas): void {
  if ("mark" in step) writer.u8(0).varint(step.mark);
  else writeComparison(writer.u8(1), step);
}

export function readCompareReplicas(reader: ByteReader): CompareReplicas {
  return { type: "compareReplicas", step: readFlag(reader) ? readComparison(reader) : { mark: reader.varint() } };
}

export function compareReplicas({ content }: State, { step }: CompareReplicas): Outcome {
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithComparison) return fail("NOT_SUPPORTED");
  if (!("mark" in step)) content.setComparison(step);
  return done;
}
