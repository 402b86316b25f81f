/**
 * The rules by which objects leave the bucket. Pure.
 *
 * The first phase condemns what the state does not use. The second phase deletes it when another
 * look agrees, the quarantine is over, and all sets from before have expired.
 */
import type { Head } from "./catalog.ts";

export interface Condemned {
  /** A blob, or a stream with all its parts. */
  readonly unit: string;
  readonly timeMs: number;
  /** Neither this set nor a later one uses it. */
  readonly setNumber: number;
  /** Earlier releases have not stored it. */
  readonly sizeBytes?: number;
}

const quarantineMsMax = 3_600_000;

/** Null for objects that are never garbage, also for those that cfs has not written. */
export function unitOf(key: string): string | null {
  return /^(?:blobs\/[\da-f]{32}$|meta\/[\da-f]{32}(?=\/\d+$))/.exec(key)?.[0] ?? null;
}

/** `head` must be in the bucket. */
export function dueForDeletion(
  { unit, timeMs, setNumber }: Condemned,
  { sets, options }: Pick<Head, "sets" | "options">,
  nowMs: number,
): boolean {
  if (sets.length === 0 || nowMs - timeMs < Math.min(options.retentionMs, quarantineMsMax)) return false;
  if (unit.startsWith("blobs/")) return sets.every(({ number }) => number >= setNumber);
  return !sets.some(({ streams }) => streams.some(({ id }) => unit === `meta/${id}`));
}
