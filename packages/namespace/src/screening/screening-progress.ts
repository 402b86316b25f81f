/**
 * How far the screening of a shard has come, and what it suspects. It holds no evidence: fsck looks
 * at each suspect again. The format is `passVersion`, and then the fields as varints.
 */
import type { SegmentId } from "@cfs/core";
import { passBeginning, passVersion } from "../check/shard-pass.ts";
import type { PassProgress } from "../check/shard-pass.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";
import { decodeOrNull } from "../references/reference-format.ts";
import { readFlag } from "../transaction/transaction-format.ts";
import type { ScreeningHead } from "./screening-format.ts";

/** The first and the last segment. */
export type SegmentSpan = readonly [SegmentId, SegmentId];

export interface ScreeningProgress {
  /** Wall times. `endedMs` is 0 until the end. */
  begunMs: number;
  endedMs: number;
  /** Null: the old values took too much space, and the pass was given up. */
  pass: PassProgress | null;
  recordsDone: number;
  /** The headers of the fragments are read up to and including this segment. */
  segment: SegmentId | 0;
  /** This segment and later ones were written after the beginning. */
  segmentEnd: number;
  segmentsDone: number;
  /** Each wrong fragment belongs to one of these spans, and lies on one of these drives. */
  spans: SegmentSpan[];
  drives: number[];
}

const spansMax = 512;

export function screeningBeginning(begunMs: number, segmentEnd: number): ScreeningProgress {
  return { begunMs, endedMs: 0, pass: passBeginning, recordsDone: 0, segment: 0, segmentEnd, segmentsDone: 0, spans: [], drives: [] };
}

/** Segments come in ascending order. Too many spans are joined where they are closest. */
export function suspectFragment(progress: ScreeningProgress, id: SegmentId, drive: number | null): void {
  if (drive !== null && !progress.drives.includes(drive)) progress.drives.push(drive);
  const { spans } = progress;
  if (spans.at(-1)?.[1] === id || spans.push([id, id]) < spansMax) return;
  const gaps = spans.map(([first], at) => first - (spans[at - 1]?.[1] ?? -Infinity));
  const median = gaps.toSorted((one, other) => one - other)[spansMax / 2] as number;
  progress.spans = [];
  for (const [at, span] of spans.entries())
    progress.spans.push((gaps[at] as number) > median ? span : [(progress.spans.pop() as SegmentSpan)[0], span[1]]);
}

export const progressCodec: RecordCodec<ScreeningProgress> = recordCodec<ScreeningProgress>(
  "the progress of a screening",
  (writer, { begunMs, endedMs, pass, recordsDone, segment, segmentEnd, segmentsDone, spans, drives }) => {
    writer.varint(passVersion).varint(begunMs).varint(endedMs);
    writer.u8(Number(pass !== null));
    if (pass !== null) {
      writer.varint(pass.stage).latin1(pass.from).u8(Number(pass.hasProblem));
      writer.varints(pass.counts).varints(pass.balances).varints(pass.links);
    }
    writer.varint(recordsDone).varint(segment).varint(segmentEnd).varint(segmentsDone);
    writer.list(spans, (_, [first, last]) => writer.varint(first).varint(last));
    writer.varints(drives);
  },
  (reader) => {
    if (reader.varint() !== passVersion) corrupt("another release has begun the screening");
    const readPass = (): PassProgress => ({
      stage: reader.varint(),
      from: reader.latin1(),
      hasProblem: readFlag(reader),
      counts: reader.varints(),
      balances: reader.varints(),
      links: reader.varints(),
    });
    return {
      begunMs: reader.varint(),
      endedMs: reader.varint(),
      pass: readFlag(reader) ? readPass() : null,
      recordsDone: reader.varint(),
      segment: reader.varint() as SegmentId,
      segmentEnd: reader.varint(),
      segmentsDone: reader.varint(),
      spans: readUpTo(reader, spansMax, () => [reader.varint() as SegmentId, reader.varint() as SegmentId] as const),
      drives: reader.varints(),
    };
  },
);

/** Null if it is damaged, or of another release. */
export function progressIn({ progress }: ScreeningHead): ScreeningProgress | null {
  return decodeOrNull(progressCodec, progress);
}
