/** The line about the automatic scrub in the status of a cluster or a pool. */
import { formatDuration, scrubPeriodText } from "@cfs/core";

interface ScrubState {
  readonly periodMs: number;
  readonly ageMs: number;
  readonly isScrubbed: boolean;
  readonly isRunning?: boolean;
}

export function scrubText({ ageMs, periodMs, isScrubbed, isRunning = false }: ScrubState): string {
  const plan = periodMs === 0 ? "off" : `every ${scrubPeriodText(periodMs)}${isRunning ? ", runs now" : ""}`;
  if (ageMs === 0) return `${plan}; no data is due for a check`;
  const age = formatDuration(ageMs / 1000);
  return `${plan}; ${isScrubbed ? `the oldest check is ${age} old` : `some data has waited ${age} for its first check`}`;
}
