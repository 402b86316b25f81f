/**
 * The queues of dead, thin and holed segments. They are derived lists, and only hints: whoever
 * takes an entry judges its segment anew.
 *
 * Until a shard has its derived keys, the list of candidates stands in for the first two.
 */
import type { Share } from "../derived/derivations.ts";
import { big8, deadRange, holedRange, sumRange, thinRange } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { Segment } from "../state/records.ts";
import { isCandidate, storedBytesOf } from "./accounting.ts";

/** Its amounts are the number of dead segments, and their bytes. */
export const deadSumKey: KvKey = `${sumRange.begin}e`;

/** Before compression. Only streams and resting data get larger segments. */
export const smallSegmentBytes: number = 2 << 20;
/** The copies of a large segment can take nearly so much more for their headers and padding. */
const holedBytesMin = 256 << 10;
/** A copy of a segment that the bucket has must be uploaded too. */
const holedShareMin = { local: 1 / 16, uploaded: 1 / 4 } as const;

function rawBytesOf({ chunks }: Segment): number {
  let sum = 0;
  for (const chunk of chunks) sum += chunk.rawBytes;
  return sum;
}

/** A small segment can pass its size by a little. */
export function isLarge(segment: Segment): boolean {
  return rawBytesOf(segment) > 1.125 * smallSegmentBytes;
}

/** An estimate, because a key may not depend on the counters of chunks. */
function rawGarbageOf(segment: Segment): number {
  const storedBytes = storedBytesOf(segment);
  return ((storedBytes - segment.liveBytes) * rawBytesOf(segment)) / storedBytes;
}

/** It is not thin, but has more garbage than a small segment may keep, and a copy would pay. */
export function mayBeHoled(segment: Segment): boolean {
  const { liveBytes, segmentBytes, places, copy } = segment;
  if (segmentBytes - liveBytes < holedBytesMin || places.length === 0 || !isLarge(segment)) return false;
  const storedBytes = storedBytesOf(segment);
  const bytesMin = Math.max(holedBytesMin, storedBytes * holedShareMin[copy === undefined ? "local" : "uploaded"]);
  return storedBytes - liveBytes >= bytesMin && !isCandidate(liveBytes, storedBytes) && 2 * rawGarbageOf(segment) > smallSegmentBytes;
}

export function isThin(segment: Segment): boolean {
  return segment.liveBytes > 0 && segment.places.length > 0 && isCandidate(segment.liveBytes, storedBytesOf(segment));
}

/** Among the thin and the holed ones, the emptiest come first. */
export function queueKeysOf(segment: Segment): KvKey[] {
  const { id, liveBytes } = segment;
  if (liveBytes === 0) return [deadRange.begin + big8(id)];
  if (mayBeHoled(segment)) return [holedRange.begin + String.fromCharCode(255 - Math.min(255, rawGarbageOf(segment) >>> 20)) + big8(id)];
  return isThin(segment) ? [thinRange.begin + String.fromCharCode(Math.floor((8 * liveBytes) / storedBytesOf(segment))) + big8(id)] : [];
}

export function deadSharesOf({ liveBytes, segmentBytes }: Segment): Share[] {
  return liveBytes === 0 ? [{ key: deadSumKey, amounts: [1, segmentBytes] }] : [];
}
