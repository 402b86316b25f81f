/**
 * When and how fast the automatic scrub of a server or a pool reads. Pure.
 *
 * Invariant: a scrub that begins when it is due, and keeps its rate, ends before any data has been
 * unchecked for a period. A scrub that is late keeps the same rate, so it causes no burst of reads.
 */
import { parseDuration } from "./typed-durations.ts";
import { orNoLimit, within } from "./typed-values.ts";

const dayMs = 86_400_000;
export const scrubPeriodMsDefault: number = 14 * dayMs;
/** All data is read in this share of a period. */
const readingShare = 1 / 4;
/** A scrub plans to end early by this share of a period, because it yields to users. */
const spareShare = 1 / 10;
/** Little data is read in one go, so that its drives can sleep again. */
const bytesPerSecondMin = 4 << 20;

/** Data that a scrub reads in one pass. */
export interface ScrubWork {
  /** All of it was written or verified since this wall time. */
  readonly checkedMs: number;
  /** What is left to read. */
  readonly bytes: number;
}

/** Returns milliseconds, and 0 for "off". */
export const parseScrubPeriod: (text: string) => number = orNoLimit(within(parseDuration, "1s", "365d"));

/** As a configuration file has it. `parseScrubPeriod` gives the same period back. */
export function scrubPeriodText(periodMs: number): string {
  if (periodMs === 0) return "off";
  const [unit, unitMs] = Object.entries({ d: dayMs, h: 3_600_000, m: 60_000, s: 1_000 }).find(([, ms]) => periodMs % ms === 0) ?? ["ms", 1];
  return `${periodMs / unitMs}${unit}`;
}

/** Bytes per second. */
export function scrubRate(totalBytes: number, periodMs: number): number {
  return Math.max(bytesPerSecondMin, (totalBytes * 1000) / (periodMs * readingShare));
}

/** The wall time at which reading must begin. `work` has the oldest first; without any, never. */
export function scrubDueMs(work: readonly ScrubWork[], periodMs: number, bytesPerSecond: number): number {
  let dueMs = Number.POSITIVE_INFINITY;
  let readingMs = 0;
  for (const { checkedMs, bytes } of work) {
    readingMs += (bytes * 1000) / bytesPerSecond;
    dueMs = Math.min(dueMs, checkedMs + periodMs * (1 - spareShare) - readingMs);
  }
  return dueMs;
}

/** Whether people should be warned. The alerts for Prometheus have the same limit. */
export function isScrubOverdue(ageMs: number, periodMs: number): boolean {
  return periodMs > 0 && ageMs > 1.5 * periodMs + 60_000;
}

/** A clock that was once far ahead must not put off the next scrub until that day. */
export function isFromTheFuture(timeMs: number, nowMs: number): boolean {
  return timeMs > nowMs + 3_600_000;
}
