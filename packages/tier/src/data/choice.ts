/** What the evictor asks of a source of work: the queues, or the walks that stand in for them. */
import type { SegmentId } from "@cfs/core";
import type { AgedSegment } from "./segment-ages.ts";

export type SegmentWork = (ids: readonly SegmentId[]) => Promise<void>;

export interface Choice {
  /** The next one is the last. The evictor takes them out, and empties the list when it rests. */
  readonly ranked: AgedSegment[];
  /** The last look found nothing that could ever be evicted. */
  readonly isExhausted: boolean;
  rank(): Promise<void>;
  /** Those that no `flash` keeps on the drives. */
  unpinned(ids: readonly SegmentId[]): Promise<SegmentId[]>;
  isForced(id: SegmentId): Promise<boolean>;
  /** Hands over the next segments with the policy `s3`. They come again if the work fails. */
  withForced(evict: SegmentWork): Promise<void>;
  /** The same for those that are old enough for the bucket, in tiered mode. */
  withAged(upload: SegmentWork): Promise<void>;
}

/** The bucket gets all of an old snapshot, also what it shares with files in use. */
export function isAged({ ageMs, isInOldSnapshot }: AgedSegment, options: { readonly ageMs: number }): boolean {
  return isInOldSnapshot || ageMs >= options.ageMs;
}
