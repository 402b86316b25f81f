/**
 * After a large jump of its clocks, a cluster cannot know whether they were right before or are
 * right now (decision 0093). What cannot be undone must then be right in both cases.
 *
 * Invariant: a period that begins at `latestMs` and ends by `earliestMs` never ends early.
 */
import type { Clock, TimeBounds } from "./ports.ts";
import { wallMs } from "./wall-ms.ts";

type Bounded = Pick<Clock, "wallTime" | "bounds">;

export function boundsOf(clock: Bounded): TimeBounds {
  if (clock.bounds !== undefined) return clock.bounds();
  const nowMs = wallMs(clock);
  return { earliestMs: nowMs, latestMs: nowMs };
}

/** This moment has surely come. Whatever expires is compared with it. */
export function earliestMs(clock: Bounded): number {
  return boundsOf(clock).earliestMs;
}

/** It is surely not later than this. */
export function latestMs(clock: Bounded): number {
  return boundsOf(clock).latestMs;
}

export function isTimeInDoubt(clock: Bounded): boolean {
  const bounds = boundsOf(clock);
  return bounds.earliestMs < bounds.latestMs;
}
