/**
 * Dates the data of files that keep changing. Segments have no time, but their numbers rise with
 * it. The marks are only in memory, so on another node such data rests once more.
 */
import type { SegmentId } from "@cfs/core";
import { shardOfSegment } from "@cfs/namespace";

interface Mark {
  readonly nextSegment: number;
  readonly sec: number;
}

/** An age is too low by this share at most. So ten years need about 300 marks. */
const errorShare = 1 / 8;

export class SegmentAges {
  /** By shard, the oldest first. */
  readonly #marks = new Map<number, Mark[]>();

  /** All segments of the shard with lower numbers exist at this time. */
  note(nextSegment: number, sec: number): void {
    const shard = shardOfSegment(nextSegment as SegmentId);
    const old = this.#marks.get(shard) ?? [];
    if (old.at(-1)?.nextSegment === nextSegment) return;
    const marks: Mark[] = [];
    for (const mark of [...old, { nextSegment, sec }]) {
      const before = marks.at(-2);
      if (before !== undefined && mark.sec - before.sec <= errorShare * Math.abs(sec - mark.sec)) marks.pop();
      marks.push(mark);
    }
    this.#marks.set(shard, marks);
  }

  writtenBySec(id: SegmentId): number | undefined {
    return this.#marks.get(shardOfSegment(id))?.find(({ nextSegment }) => id < nextSegment)?.sec;
  }
}
