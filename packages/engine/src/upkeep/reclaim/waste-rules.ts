/**
 * Which copies pay, and how much may be copied at a time (docs/adr/0096-garbage.md). Pure.
 */
import type { Code } from "@cfs/core";
import { fragmentHeaderBytes, gradeCount, smallSegmentBytes, storedBytesOf } from "@cfs/namespace";
import type { ChunkRecord, Segment } from "@cfs/namespace";
import type { Planner, Target } from "@cfs/storage";

/** All in bytes of file data. */
export interface SpaceFigures {
  readonly usedBytes: number;
  /** Above the reserve. */
  readonly availableBytes: number;
  /** With what is left of the reserve. */
  readonly freeBytes: number;
  readonly reserveBytes: number;
}

/** From this grade on, a segment is thin, and is copied however much is free. */
export const thinGrade: number = gradeCount / 2;
/** Segments go on losing data while programs write, so a later copy is a cheaper one. */
const busyFactor = 8;
/** Fewer segments are joined only if one of them is nearly all headers and padding. */
const [joinedCountMin, crumbBytes] = [4, 8 << 10];

/**
 * The share of all data that a node takes its own shards for. It knows no others. After the return
 * of a node, the others lead more than their part for a while.
 */
export function ownShareOf(ledCount: number, shardCount: number, nodeCount: number): number {
  return Math.max(ledCount / shardCount, 1 / nodeCount);
}

/** At rest, a segment is copied if it is emptier than the file system. */
export function gradeMinOf({ usedBytes, availableBytes }: SpaceFigures, isBusy: boolean): number {
  const freeShare = availableBytes / Math.max(1, usedBytes + availableBytes);
  return Math.max(1, Math.floor(gradeCount * freeShare * (isBusy ? busyFactor : 1)));
}

/** Copies take space before their sources go. They leave so many bytes of `freeBytes` alone. */
export function untouchedBytesOf({ availableBytes, freeBytes, reserveBytes }: SpaceFigures): number {
  if (availableBytes > reserveBytes) return freeBytes - 0.75 * availableBytes;
  return Math.min(reserveBytes, freeBytes) / 2;
}

/** What a segment takes without its parity. */
export function footprintOf({ k, fragmentBytes }: Pick<Segment, "k" | "fragmentBytes">): number {
  return k * (fragmentBytes + fragmentHeaderBytes);
}

export function sumOfLive(segments: readonly Segment[]): number {
  return segments.reduce((sum, { liveBytes }) => sum + liveBytes, 0);
}

/** In a turn of the compactor it counts as so many small segments. */
export function turnShareOf({ liveBytes }: Pick<Segment, "liveBytes">): number {
  return Math.max(1, Math.round(liveBytes / smallSegmentBytes));
}

/** Whether some neighbouring chunks that would fill a small segment are more than half garbage. */
export function hasThinPart({ chunks }: Pick<Segment, "chunks">): boolean {
  const usedBytesOf = ({ extentBytes, rawBytes }: ChunkRecord): number => Math.min(extentBytes, rawBytes);
  let [begin, rawBytes, usedBytes] = [0, 0, 0];
  for (const last of chunks) {
    rawBytes += last.rawBytes;
    usedBytes += usedBytesOf(last);
    while (rawBytes >= smallSegmentBytes) {
      if (2 * usedBytes < rawBytes) return true;
      const first = chunks[begin++] as ChunkRecord;
      rawBytes -= first.rawBytes;
      usedBytes -= usedBytesOf(first);
    }
  }
  return false;
}

export function gainShareOf(segments: readonly Segment[]): number {
  return 1 - sumOfLive(segments) / segments.reduce((sum, one) => sum + footprintOf(one), 1);
}

/**
 * Some full drives narrow the code of new data. A copy keeps the code of its source instead, and
 * borrows from their reserve, which the source then pays back.
 */
export function codeForGain({ writable, fullLayout, targets }: Planner, { k, m, hasOwnCode }: Segment, offered: Target): Target {
  const isNarrowed = offered.m <= m && offered.k < k && offered.driveClass === undefined && writable.some(({ isFull }) => isFull);
  if (!isNarrowed || fullLayout === null) return offered;
  if (hasOwnCode) return targets.hasReserveFor({ k, m, hasOwnCode }) ? { k, m, hasOwnCode } : offered;
  const fits = !offered.hasOwnCode && m === fullLayout.m && k <= fullLayout.k;
  return fits && writable.every(({ isSpent }) => !isSpent) ? { k, m } : offered;
}

/** A narrower code, as while drives are full or away, can cost more than the garbage. */
export function isCheaperAs(segment: Segment, { k, m }: Code, isJoined: boolean): boolean {
  const oldBytes = isJoined ? footprintOf(segment) : storedBytesOf(segment);
  return segment.liveBytes * (1 + m / k) < oldBytes * (1 + segment.m / segment.k);
}

/**
 * Which small segments of one kind to join. The largest must hold no more than the others take
 * together. So a byte is not copied again for each line that is appended behind it.
 */
export function planJoin<Small extends Pick<Segment, "k" | "fragmentBytes" | "liveBytes">>(segments: readonly Small[]): Small[] {
  const sorted = segments.toSorted((one, other) => one.liveBytes - other.liveBytes);
  let [count, smallerBytes] = [0, 0];
  for (const [at, segment] of sorted.entries()) {
    if (segment.liveBytes <= smallerBytes) count = at + 1;
    smallerBytes += footprintOf(segment);
  }
  return count >= joinedCountMin || (sorted[0]?.liveBytes ?? 0) < crumbBytes ? sorted.slice(0, count) : [];
}
