/**
 * Dates that entries of the trash get while the time is in doubt (decision 0093). They may be years
 * too late. So they are stored behind all others, where one seek finds them again, and get their
 * final value when the doubt is over.
 */
import { boundsOf } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { trashItemsMax } from "@cfs/namespace";
import type { Expiry, TrashId } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

/** Is added to such a date. It is over 30,000 years. */
const doubtedMs = 2 ** 50;
const noId: TrashId = { parent: 0 as InodeNumber, ino: 0 as InodeNumber, timeUs: 0, name: "" as Name };

/** What a stored value means. */
export function dateOf(expiresMs: number): number {
  return expiresMs % doubtedMs;
}

/** Rounded up to a second, because no entry may go early. */
function endMs(nowMs: number, keepMs: number): number {
  return Math.floor(nowMs / 1000) * 1000 + 1000 + keepMs;
}

/** What to store for an entry that has just come. */
export function newDate(clock: Clock, keepMs: number): number {
  const { earliestMs, latestMs } = boundsOf(clock);
  return endMs(latestMs, keepMs) + (earliestMs < latestMs ? doubtedMs : 0);
}

/** `keepMs` is 0 if the directory has no trash any more. */
export function finalDate(clock: Clock, expiresMs: number, keepMs: number): number {
  return Math.min(dateOf(expiresMs), keepMs === 0 ? Infinity : endMs(boundsOf(clock).latestMs, keepMs));
}

/** The first entries with such a date. */
export function listDoubted({ state }: Shard, limit: number = trashItemsMax): Promise<Expiry[]> {
  return state.trash.listByExpiry({ expiresMs: doubtedMs, id: noId }, limit);
}
