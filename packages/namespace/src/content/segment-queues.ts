/**
 * The queues of dead and of thin segments. Both are derived lists, and only hints: whoever takes an
 * entry judges its segment anew.
 *
 * Until a shard has its derived keys, the list of candidates stands in for both.
 */
import type { Share } from "../derived/derivations.ts";
import { big8, deadRange, sumRange, thinRange } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { Segment } from "../state/records.ts";
import { isCandidate, storedBytesOf } from "./accounting.ts";

/** Its amounts are the number of dead segments, and their bytes. */
export const deadSumKey: KvKey = `${sumRange.begin}e`;

export function isThin(segment: Segment): boolean {
  return segment.liveBytes > 0 && segment.places.length > 0 && isCandidate(segment.liveBytes, storedBytesOf(segment));
}

/** Among the thin ones, the emptiest come first. */
export function queueKeysOf(segment: Segment): KvKey[] {
  const { id, liveBytes } = segment;
  if (liveBytes === 0) return [deadRange.begin + big8(id)];
  return isThin(segment) ? [thinRange.begin + String.fromCharCode(Math.floor((8 * liveBytes) / storedBytesOf(segment))) + big8(id)] : [];
}

export function deadSharesOf({ liveBytes, segmentBytes }: Segment): Share[] {
  return liveBytes === 0 ? [{ key: deadSumKey, amounts: [1, segmentBytes] }] : [];
}
