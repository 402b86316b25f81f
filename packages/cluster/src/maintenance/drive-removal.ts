/**
 * Whether drives may go: the others must store all data as safely, or somebody accepts less. Pure.
 */
import { CfsError, formatBytes } from "@cfs/core";
import type { CapacityReport } from "@cfs/drives";
import type { Census } from "@cfs/engine";
import { layoutOver, safety, safetyOf } from "@cfs/storage";
import type { SegmentStore, TableDrive } from "@cfs/storage";

export interface RemovalFacts {
  readonly table: SegmentStore["table"];
  readonly census: Census;
  readonly spaces: CapacityReport["drives"];
}

/** Why the drives that work cannot take the data of those that go; null when they can. */
export function whyNeeded({ table, census, spaces }: RemovalFacts, goes: (drive: TableDrive) => boolean): string | null {
  const now = table.filter(({ isLeaving }) => !isLeaving);
  const left = census.planner.writable.filter((drive) => !goes(drive));
  const [before, after] = [layoutOver(now), layoutOver(left)];
  if (before === null || after === null) return "no other drive works";
  if (after.m < before.m)
    return `data is stored ${before.k}+${before.m}, which needs ${before.k + before.m} drives, and only ${left.length} would remain`;
  const level = safetyOf(left, after);
  if (level < safetyOf(now, before))
    return `data would not survive the loss of ${level < safety.node ? "a server" : "a failure domain"} any more`;
  const heldBytes = table.reduce((sum, drive) => sum + (goes(drive) || drive.isLeaving ? census.loadOf(drive.index).bytes : 0), 0);
  const staying = spaces.filter(({ drive }) => left.some(({ index }) => index === drive));
  const freeBytes = staying.reduce((sum, space) => sum + Math.max(0, space.freeBytes - space.reserveBytes), 0);
  return heldBytes > freeBytes ? `${formatBytes(heldBytes)} have to move, and the other drives have ${formatBytes(freeBytes)} free` : null;
}

/** What was removed can never come back. So nothing lost is removed while data may depend on it. */
export function mustBeReadable({ unreadableBytes }: Census, what: string, forced: string): void {
  if (unreadableBytes === 0) return;
  throw new CfsError("BUSY", `${formatBytes(unreadableBytes)} of file data cannot be read now, and ${what} may have the only copy`, {
    details: { next: `bring back what is missing, or give that data up: ${forced}` },
  });
}
