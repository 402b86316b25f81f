/**
 * Which clocks a cluster believes, and when it believes a jump (decision 0093). Pure.
 *
 * The cluster counts the time for which it runs. The gap is what its clocks claim beyond that. A
 * time without power looks like a jump, because nobody has counted it.
 */

export interface TimeState {
  /** Counts the decisions of all coordinators, so the highest is the newest. 0: there was none. */
  readonly serial: number;
  /** What the majority of the clocks shows. */
  readonly nowMs: number;
  /** So much of `nowMs` is in doubt. Negative when the clocks have gone back. */
  readonly gapMs: number;
  /** The part of the gap that has been there for all of `waitedMs`. */
  readonly oldGapMs: number;
  readonly waitedMs: number;
  /** The sum of recent small steps, so that many of them count as a jump. */
  readonly driftMs: number;
}

const dayMs = 86_400_000;
/** Steps up to this sum are believed at once. It covers a reboot. */
export const stepMsMax: number = 15 * 60_000;
/** The sum shrinks by an hour in a day. */
const driftShare = 1 / 24;
/** Somebody sees the status in this time, also after a weekend. */
const noticeMs = 3 * dayMs;

export const noDoubt = { gapMs: 0, oldGapMs: 0, waitedMs: 0 } as const;

/** The median. Of two in the middle, neither has a majority, and the less surprising one wins. */
export function majorityMs(clocksMs: readonly number[], expectedMs: number): number {
  const sorted = clocksMs.toSorted((one, other) => one - other);
  const [low = expectedMs, high = expectedMs] = [sorted[(sorted.length - 1) >> 1], sorted[sorted.length >> 1]];
  return Math.abs(low - expectedMs) <= Math.abs(high - expectedMs) ? low : high;
}

/** The running time after which a gap is believed. The more it could destroy, the longer. */
function holdMsOf(gapMs: number): number {
  const sizeMs = Math.abs(gapMs);
  return Math.min(sizeMs, Math.max(noticeMs, sizeMs / 10));
}

/** Until no doubt is left, if the clocks keep their course. */
export function holdLeftMs({ gapMs, oldGapMs, waitedMs }: TimeState): number {
  const restMs = gapMs - oldGapMs;
  return Math.max(0, holdMsOf(oldGapMs) - waitedMs) + (Math.abs(restMs) > stepMsMax ? holdMsOf(restMs) : 0);
}

/** The cluster has run for `ranMs` since `last`, and its clocks show `nowMs`. */
export function advance(last: TimeState, ranMs: number, nowMs: number): TimeState {
  const { serial } = last;
  const gapMs = last.gapMs + (nowMs - last.nowMs - ranMs);
  const driftMs = last.driftMs - Math.sign(last.driftMs) * Math.min(Math.abs(last.driftMs), ranMs * driftShare);
  if (Math.abs(driftMs + gapMs) <= stepMsMax) return { serial, nowMs, ...noDoubt, driftMs: driftMs + gapMs };
  if (Math.sign(gapMs) !== Math.sign(last.oldGapMs)) return { serial, nowMs, gapMs, oldGapMs: gapMs, waitedMs: 0, driftMs };
  const oldGapMs = Math.abs(gapMs) < Math.abs(last.oldGapMs) ? gapMs : last.oldGapMs;
  const waitedMs = last.waitedMs + ranMs;
  if (waitedMs < holdMsOf(oldGapMs)) return { serial, nowMs, gapMs, oldGapMs, waitedMs, driftMs };
  // A further jump during the wait gets a wait of its own.
  return advance({ serial, nowMs, ...noDoubt, gapMs: gapMs - oldGapMs, driftMs }, 0, nowMs);
}
