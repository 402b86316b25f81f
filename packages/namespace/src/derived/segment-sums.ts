/**
 * The sums that say how much lies on each drive, and in each code.
 *
 *     a|1|t                    segments, live bytes without fragments or copy
 *     a|1|c|k1|m1|own1         live segments
 *     a|1|d|k1|m1|own1|drive4  live segments, all fragments, their bytes
 */
import { big4, number4, sumRange } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { Segment } from "../state/records.ts";

/** The amounts of all sums of a shard. */
export type Sums = ReadonlyMap<KvKey, readonly number[]>;

/** Counts the segments that have places and live bytes. */
export interface CodeSum {
  readonly k: number;
  readonly m: number;
  readonly hasOwnCode: boolean;
  readonly liveCount: number;
}

/** The same for those with a place on the drive, also one that was never written. */
export interface DriveSum extends CodeSum {
  readonly drive: number;
  /** These two count dead segments too. */
  readonly fragmentCount: number;
  readonly fragmentBytes: number;
}

export interface SegmentSums {
  readonly segmentCount: number;
  /** Live bytes that have neither fragments nor a copy in the bucket. */
  readonly homelessBytes: number;
  readonly codes: readonly CodeSum[];
  readonly drives: readonly DriveSum[];
}

export const totalKey: KvKey = `${sumRange.begin}t`;
const [codePrefix, drivePrefix] = [`${sumRange.begin}c`, `${sumRange.begin}d`];

export function loadSharesOf(
  { k, m, hasOwnCode, places, copy, fragmentBytes, liveBytes }: Segment,
  isForUse: boolean,
): { key: KvKey; amounts: number[] }[] {
  const shares = [{ key: totalKey, amounts: [1, places.length === 0 && copy === undefined ? liveBytes : 0] }];
  if (places.length === 0 || isForUse) return shares;
  const code = String.fromCharCode(k, m, hasOwnCode ? 1 : 0);
  if (liveBytes > 0) shares.push({ key: codePrefix + code, amounts: [1] });
  const amounts = [Number(liveBytes > 0), 1, fragmentBytes];
  for (const { drive } of places) shares.push({ key: drivePrefix + code + big4(drive), amounts });
  return shares;
}

export function segmentSumsOf(sums: Sums): SegmentSums {
  const [segmentCount = 0, homelessBytes = 0] = sums.get(totalKey) ?? [];
  const codes: CodeSum[] = [];
  const drives: DriveSum[] = [];
  for (const [key, [liveCount = 0, fragmentCount = 0, fragmentBytes = 0]] of sums) {
    const code = { k: key.charCodeAt(3), m: key.charCodeAt(4), hasOwnCode: key.charCodeAt(5) === 1 };
    const sum = { ...code, liveCount };
    if (key.startsWith(codePrefix)) codes.push(sum);
    if (key.startsWith(drivePrefix)) drives.push({ ...sum, drive: number4(key, 6), fragmentCount, fragmentBytes });
  }
  return { segmentCount, homelessBytes, codes, drives };
}
