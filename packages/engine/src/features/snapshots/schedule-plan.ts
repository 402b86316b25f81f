/**
 * What a schedule has to do. Pure: it follows from the snapshots that exist, so a restart or
 * another coordinator forgets nothing.
 *
 * Invariant: snapshots expire by count, in the order in which they were made, and never by the
 * clock. So an outage or a wrong clock deletes none. Only those of the schedule itself expire.
 */
import type { Schedule, Snapshot } from "@cfs/namespace";

const dayMs = 86_400_000;
/** Between the clocks of two coordinators. */
const skewMsMax = 60_000;

type Made = Pick<Snapshot, "root" | "timeMs" | "isScheduled" | "lock">;

/** Those that the schedule has made. `all` has the oldest first, and so has the result. */
export function madeBy<One extends Made>({ root }: Schedule, all: readonly One[]): One[] {
  return all.filter((one) => one.isScheduled && one.root === root);
}

/** Periods count from 1970, so hours and days begin as in UTC. A missed one is not made up for. */
export function isDue({ everyMs, resumesMs = 0 }: Schedule, timesMs: readonly number[], nowMs: number): boolean {
  // A moment that is further away comes from a wrong clock, and must not stop the schedule.
  if (nowMs - (nowMs % everyMs) < resumesMs && resumesMs - nowMs <= everyMs) return false;
  return !timesMs.some((timeMs) => Math.floor(timeMs / everyMs) === Math.floor(nowMs / everyMs));
}

/**
 * A longer period can begin at once, and its snapshot would push the oldest one out. So the new
 * schedule waits until the old one would have been due, and no snapshot goes sooner than before.
 */
export function succeeding(old: Schedule | undefined, next: Schedule, all: readonly Made[]): Schedule {
  const lastMs = madeBy(next, all).at(-1)?.timeMs;
  if (old === undefined || lastMs === undefined || next.everyMs < old.everyMs) return next;
  const { everyMs, resumesMs = 0 } = old;
  if (lastMs < resumesMs) return { ...next, resumesMs };
  return next.everyMs === everyMs ? next : { ...next, resumesMs: lastMs - (lastMs % everyMs) + everyMs };
}

/** The newest ones stay, the first one of each of the last days that have one, and locked ones. */
export function expiredOf<One extends Made>(schedule: Schedule, all: readonly One[]): One[] {
  const own = madeBy(schedule, all);
  const firsts = [...Map.groupBy(own, ({ timeMs }) => Math.floor(timeMs / dayMs)).values()].map(([first]) => first);
  const kept = new Set([...own.slice(-schedule.keepCount), ...firsts.reverse().slice(0, schedule.keepDailyCount)]);
  return own.filter((one) => !kept.has(one) && one.lock === undefined);
}

/**
 * Snapshots from behind a jump of the clocks push out only each other. Otherwise each wrong date
 * would cost a real day. `earliestMs` has surely come.
 */
export function surelyExpired<One extends Made>(schedule: Schedule, all: readonly One[], earliestMs: number): One[] {
  const isSure = ({ timeMs }: Made): boolean => timeMs <= earliestMs + skewMsMax;
  const expired = new Set(expiredOf(schedule, all.filter(isSure)));
  return expiredOf(schedule, all).filter((one) => !isSure(one) || expired.has(one));
}

/** Those that a schedule deletes as soon as it is set. A snapshot that is due comes first. */
export function expiredAtOnce(schedule: Schedule, all: readonly Made[], nowMs: number): Made[] {
  const timesMs = madeBy(schedule, all).map(({ timeMs }) => timeMs);
  const next = isDue(schedule, timesMs, nowMs) ? [{ root: schedule.root, timeMs: nowMs, isScheduled: true }] : [];
  return expiredOf(schedule, [...all, ...next]);
}

/** For a file system that can have no more: one that the next snapshot would replace anyway. */
export function replacedNext<One extends Made>(schedule: Schedule, all: readonly One[], nowMs: number): One | undefined {
  const next: Made = { root: schedule.root, timeMs: nowMs, isScheduled: true };
  const expired = new Set(expiredOf<Made>(schedule, [...all, next]));
  // The newest one stays until it has a successor.
  return madeBy(schedule, all)
    .slice(0, -1)
    .find((one) => expired.has(one));
}
