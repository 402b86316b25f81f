/** The copies of segments in the bucket: whether they are there, and whether they are the last. */
import { inParallel } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import { blobKey, sealedBytesOf } from "../bucket/blob.ts";
import type { Bucket } from "../bucket/bucket.ts";
import type { TierContext } from "../tier-context.ts";

/** The segment has a copy, and too few of its fragments are on drives that answer. */
export function isBroken({ engine }: TierContext, segment: Segment): boolean {
  return segment.copy !== undefined && segment.places.length > 0 && engine.segments.planner.tolerance(segment).drives < 0;
}

/** The segments whose blobs are missing, or end too early. */
export async function absentCopies(bucket: Bucket, segments: readonly Segment[]): Promise<Segment[]> {
  const absent: Segment[] = [];
  await inParallel(
    Map.groupBy(segments, ({ copy }) => copy?.blob),
    8,
    async ([blob, own]) => {
      const endBytes = own.reduce((most, segment) => Math.max(most, endOfCopy(segment)), 0);
      if (blob !== undefined && !(await bucket.has(blobKey(blob), endBytes))) absent.push(...own);
    },
  );
  return absent;
}

export function endOfCopy(segment: Segment): number {
  return (segment.copy?.offsetBytes ?? 0) + sealedBytesOf(segment);
}

/** Segments that are on the drives are uploaded again. The state keeps the copies of the others. */
export function forgetCopies(tier: TierContext, segments: readonly Pick<Segment, "id">[]): Promise<void> {
  return tier.commit(segments.map(({ id }) => ({ kind: "copy", segment: id, copy: null })));
}
