/**
 * Whether drives may go: the others must store all data as safely, or somebody accepts less. Pure.
 */
import { CfsError, codeText, counted, formatBytes } from "@cfs/core";
import { bytesInCode, rawCostOf, targetsOver } from "@cfs/drives";
import type { CapacityReport, FreeDrive } from "@cfs/drives";
import { freeShareMin } from "@cfs/engine";
import type { Census } from "@cfs/engine";
import { layoutOver, safety, safetyOf, Stripes } from "@cfs/storage";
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
  if (after.m < before.m && left.length >= before.k + before.m)
    return `data is stored ${codeText(before)}, and the other drives are spread so unevenly that they allow only ${codeText(after)}`;
  if (after.m < before.m)
    return `data is stored ${before.k}+${before.m}, which needs ${before.k + before.m} drives, and only ${left.length} would remain`;
  const level = safetyOf(left, after);
  if (level < safetyOf(now, before))
    return `data would not survive the loss of ${level < safety.node ? "a server" : "a failure domain"} any more`;
  const heldBytes = table.reduce((sum, drive) => sum + (goes(drive) || drive.isLeaving ? census.loadOf(drive.index).bytes : 0), 0);
  const free = new Map(spaces.map(({ drive, freeBytes, reserveBytes }) => [drive, Math.max(0, freeBytes - reserveBytes)]));
  const staying = left.map((drive) => ({ ...drive, bytes: free.get(drive.index) ?? 0 }));
  const freeBytes = staying.reduce((sum, { bytes }) => sum + bytes, 0);
  if (heldBytes > freeBytes) return `${formatBytes(heldBytes)} have to move, and the other drives have ${formatBytes(freeBytes)} free`;
  return whyCodesNeed(census, staying, freeBytes - heldBytes);
}

/** An own code needs a unit for each fragment. With fewer it gets narrower, which costs space. */
function whyCodesNeed(census: Census, staying: readonly FreeDrive[], spareBytes: number): string | null {
  const targets = targetsOver(staying);
  const remaining = counted(targets.unitCount(staying), targets.unit);
  const emptied = staying.map((drive) => ({ ...drive, bytes: drive.bytes + census.loadOf(drive.index).bytes }));
  const usual = targets.ideal({});
  const usualLoads = census.codes.filter(({ hasOwnCode }) => !hasOwnCode);
  // A drain moves fragments and keeps their code, so each of them needs a drive of its own.
  for (const load of usualLoads.filter(({ k, m }) => m === usual.m && k <= usual.k)) {
    const fitBytes = load.k * new Stripes(emptied, load.k + load.m, targets.spreadOf(usual)).heightBytes;
    if (fitBytes < load.storedBytes)
      return `${formatBytes(load.storedBytes)} are stored ${codeText(load)}, and the other drives can hold ${formatBytes(fitBytes)} of that`;
  }
  let growthBytes = 0;
  for (const load of census.codes.filter(({ hasOwnCode }) => hasOwnCode)) {
    const code = targets.ideal({ redundancy: load });
    const stored = `${formatBytes(load.storedBytes)} are stored ${codeText(load)}`;
    if (targets.lossesOf(code) < load.m)
      return `${stored} to survive ${counted(load.m, "loss", "losses")}, and only ${remaining} would remain`;
    const fitBytes = bytesInCode(emptied, code, targets);
    if (fitBytes < load.storedBytes)
      return `${stored}, and the remaining ${remaining} can hold ${formatBytes(fitBytes)} as ${codeText(code)}`;
    growthBytes += Math.max(0, load.storedBytes * (rawCostOf(code) - rawCostOf(load)));
  }
  // The compactor stops when less is free than a share of the data that its node serves.
  const servedBytes = census.codes.reduce((sum, { storedBytes }) => sum + storedBytes, 0) / new Set(staying.map(({ node }) => node)).size;
  const neededBytes = growthBytes + servedBytes * freeShareMin * rawCostOf(targets.ideal({}));
  if (growthBytes === 0 || neededBytes <= spareBytes) return null;
  return `narrower codes for ${remaining} need ${formatBytes(neededBytes)} more, and ${formatBytes(spareBytes)} would be free`;
}

/** What was removed can never come back. So nothing lost is removed while data may depend on it. */
export function mustBeReadable({ unreadableBytes, doubtfulBytes }: Census, damagedCount: number, what: string, forced: string): void {
  if (unreadableBytes === 0 && damagedCount > 0)
    throw new CfsError("INVALID", `some damaged file data could not be repaired, and ${what} may have what it needs`, {
      details: { next: `bring it back, delete the files that cfs admin scrub names, or accept a loss: ${forced}` },
    });
  if (unreadableBytes === 0 && doubtfulBytes > 0)
    throw new CfsError("INVALID", `so many drives are missing that some file data may need ${what}`, {
      details: { next: `bring it back, wait for the rebuild, or accept a loss: ${forced}` },
    });
  if (unreadableBytes === 0) return;
  throw new CfsError("BUSY", `${formatBytes(unreadableBytes)} of file data cannot be read now, and ${what} may have the only copy`, {
    details: { next: `bring back what is missing, or give that data up: ${forced}` },
  });
}
