/** From the busy times before and after a step of `cfs bench` to the part that has limited it. */
import type { BusyPart } from "@cfs/core";

export interface Reading {
  /** Such as "the mount" or "server 3". */
  readonly of: string;
  /** By the clock of that process. */
  readonly atMs: number;
  readonly parts: readonly BusyPart[];
}

export interface BusyShare extends Pick<BusyPart, "kind" | "name"> {
  readonly of: string;
  /** Of the time of the step, from 0 to 1. */
  readonly share: number;
}

export interface Limits {
  /** Null if no part was full: the step has then waited for round trips or syncs. */
  readonly limit: BusyShare | null;
  /** The busiest first. Empty if the step was too short to tell. */
  readonly busiest: readonly BusyShare[];
}

/** Headers take some of a link, and a step has a start and an end. */
const fullShare = 0.85;
/** The kernel counts in ticks of up to 10 ms. */
const stepMsMin = 100;
const listedMax = 5;

function sharesBetween(before: Reading | undefined, { of, atMs, parts }: Reading): BusyShare[] {
  if (before === undefined) return [];
  const beganMs = new Map(before.parts.map(({ key, busyMs }) => [key, busyMs]));
  return parts.flatMap(({ kind, key, name, busyMs }) => {
    // A thread may have begun within the step. Any other part counts since the boot.
    const fromMs = beganMs.get(key) ?? (kind === "thread" ? 0 : busyMs);
    return busyMs > fromMs ? [{ kind, name, of, share: Math.min(1, (busyMs - fromMs) / (atMs - before.atMs)) }] : [];
  });
}

export function limitsBetween(before: readonly Reading[], after: readonly Reading[]): Limits {
  const earlier = new Map(before.map((reading) => [reading.of, reading]));
  if (after.some(({ of, atMs }) => atMs - (earlier.get(of)?.atMs ?? Number.NEGATIVE_INFINITY) < stepMsMin))
    return { limit: null, busiest: [] };
  const shares = after
    .flatMap((reading) => sharesBetween(earlier.get(reading.of), reading))
    .toSorted((one, other) => other.share - one.share);
  const full = shares.filter(({ share }) => share >= fullShare);
  // An SSD that always has a request can often take more, so any other full part comes first.
  return { limit: full.find(({ kind }) => kind !== "drive") ?? full[0] ?? null, busiest: shares.slice(0, listedMax) };
}

export function limitText({ limit, busiest: [first] }: Limits): string {
  const textOf = ({ name, of, share }: BusyShare): string => `the ${name} of ${of}, ${Math.round(100 * share)} % busy`;
  if (first === undefined) return "unknown: the step was too short";
  return limit === null ? `waits for answers; the busiest part is ${textOf(first)}` : textOf(limit);
}
