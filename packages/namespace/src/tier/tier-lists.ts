/**
 * What the S3 tier derives from the record of a segment (docs/adr/0112-tier-by-queues.md).
 *
 *     l|list1|segment8                  where a live segment is
 *     m|blob|offset4|bytes4|segment8    a blob has its copy
 *     a|1|l                             live bytes: only on drives, in both, only in the bucket
 */
import type { SegmentId } from "@cfs/core";
import { isCandidate, storedBytesOf } from "../content/accounting.ts";
import { big4, big8, number4, segmentOfKey, sumRange } from "../format/keys.ts";
import { isCacheOnly } from "../keep/cache-marks.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { Segment } from "../state/records.ts";

const listCodes = { drivesOnly: "\x00", both: "\x01", thinInBucket: "\x02" } as const;
export type TierList = keyof typeof listCodes;

/** A segment in a blob. */
export interface BlobEntry {
  readonly blob: string;
  readonly id: SegmentId;
  readonly offsetBytes: number;
  readonly segmentBytes: number;
}

export const holdingsKey: KvKey = `${sumRange.begin}l`;

export function lacksCopy(segment: Segment): boolean {
  return segment.copy === undefined && segment.liveBytes > 0 && segment.places.length > 0 && !isCacheOnly(segment);
}

export function tierListKey(list: TierList, id: number): KvKey {
  return `l${listCodes[list]}${big8(id)}`;
}

export function tierListRange(list: TierList): { begin: KvKey; end: KvKey } {
  return { begin: `l${listCodes[list]}`, end: `l${listCodes[list]}\xff` };
}

export function tierKeysOf(segment: Segment): KvKey[] {
  const { id, copy, places, liveBytes } = segment;
  if (copy === undefined || liveBytes === 0) return lacksCopy(segment) ? [tierListKey("drivesOnly", id)] : [];
  if (places.length > 0) return [tierListKey("both", id)];
  return isCandidate(liveBytes, storedBytesOf(segment)) ? [tierListKey("thinInBucket", id)] : [];
}

export function blobEntryKey({ blob, offsetBytes, segmentBytes, id }: BlobEntry): KvKey {
  return ["m", blob, big4(offsetBytes), big4(segmentBytes), big8(id)].join("");
}

export function parseBlobEntryKey(key: KvKey): BlobEntry {
  const at = key.length - 16;
  return { blob: key.slice(1, at), offsetBytes: number4(key, at), segmentBytes: number4(key, at + 4), id: segmentOfKey(key) };
}

/** Of the blobs whose names begin with the prefix. */
export function blobEntryRange(prefix: string): { begin: KvKey; end: KvKey } {
  return { begin: `m${prefix}`, end: `m${prefix}\xff` };
}

export function blobKeysOf({ id, copy, segmentBytes }: Segment): KvKey[] {
  return copy === undefined ? [] : [blobEntryKey({ ...copy, id, segmentBytes })];
}

/** The amounts of `holdingsKey`. */
export function holdingsOf(segment: Segment): number[] {
  const { copy, places, liveBytes } = segment;
  if (copy === undefined) return lacksCopy(segment) ? [liveBytes] : [];
  return places.length > 0 ? [0, liveBytes] : [0, 0, liveBytes];
}
