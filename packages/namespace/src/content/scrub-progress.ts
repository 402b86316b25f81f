/**
 * How far scrubs have come in one shard: the record, and the command that sets it. The state keeps
 * it, so the next server of the shard goes on there. Times are wall times (v = varint).
 *
 *     record   | version 1 | progress |
 *     command  | has progress 1 | progress |
 *     progress | checkedMs v | isScrubbed 1 | passed v | beganMs v |
 */
import type { ByteReader, ByteWriter, SegmentId } from "@cfs/core";
import { recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithScrub } from "../rules-version.ts";
import type { Outcome, State } from "../state/state.ts";
import { readFlag } from "../transaction/transaction-format.ts";

export interface ShardScrub {
  /** All fragments of the shard were written or verified since then, if `isScrubbed`. */
  readonly checkedMs: number;
  /** False until the first pass has ended. Then `checkedMs` is when the count began. */
  readonly isScrubbed: boolean;
  /** The current pass has verified this segment and all before it. 0: there is no such pass. */
  readonly passed: SegmentId | 0;
  readonly beganMs: number;
}

export interface SetScrub {
  readonly type: "setScrub";
  /** Null for a shard without fragments. */
  readonly scrub: ShardScrub | null;
}

function writeScrub(writer: ByteWriter, { checkedMs, isScrubbed, passed, beganMs }: ShardScrub): void {
  writer.varint(checkedMs).u8(Number(isScrubbed)).varint(passed).varint(beganMs);
}

function readScrub(reader: ByteReader): ShardScrub {
  return { checkedMs: reader.varint(), isScrubbed: readFlag(reader), passed: reader.varint() as SegmentId | 0, beganMs: reader.varint() };
}

export const scrubCodec: RecordCodec<ShardScrub> = recordCodec("the progress of the scrub", writeScrub, readScrub);

export function writeSetScrub(writer: ByteWriter, { scrub }: SetScrub): void {
  writer.u8(Number(scrub !== null));
  if (scrub !== null) writeScrub(writer, scrub);
}

export function readSetScrub(reader: ByteReader): SetScrub {
  return { type: "setScrub", scrub: readFlag(reader) ? readScrub(reader) : null };
}

export function setScrub({ content }: State, { scrub }: SetScrub): Outcome {
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithScrub) return fail("NOT_SUPPORTED");
  content.setScrub(scrub && { ...scrub });
  return done;
}
