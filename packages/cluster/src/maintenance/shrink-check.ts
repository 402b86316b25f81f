/** Whether one server can take over the whole cluster. Pure. */
import { codeText, formatBytes } from "@cfs/core";
import { bytesInCode, targetsOver } from "@cfs/drives";
import type { RemovalFacts } from "./drive-removal.ts";

/** The compactor needs free space to store data in another code, and programs go on writing. */
const usableShare = 0.85;

/** Why the drives of this node cannot hold all data; null when they can. */
export function whyNotAlone({ census, spaces }: RemovalFacts, node: number): string | null {
  if (census.unreadableBytes > 0) return `${formatBytes(census.unreadableBytes)} of file data cannot be read now`;
  if (census.doubtfulBytes > 0) return "so many drives are missing that some file data may not be readable";
  const free = new Map(spaces.map(({ drive, freeBytes, reserveBytes }) => [drive, Math.max(0, freeBytes - reserveBytes)]));
  const drives = census.planner.writable
    .filter((drive) => drive.node === node)
    .map((drive) => ({ ...drive, bytes: (free.get(drive.index) ?? 0) + census.loadOf(drive.index).bytes }));
  if (drives.length === 0) return "none of its drives takes data";
  const targets = targetsOver(drives);
  let share = 0;
  for (const load of census.codes) {
    const code = targets.ideal(load.hasOwnCode ? { redundancy: load } : {});
    if (load.hasOwnCode && code.m < load.m)
      return `a directory asks for ${codeText(load)}, and its drives allow only ${codeText(code)}; see: cfs policy list`;
    share += load.storedBytes / (usableShare * bytesInCode(drives, code, targets));
  }
  const storedBytes = census.codes.reduce((sum, load) => sum + load.storedBytes, 0);
  return share > 1 ? `the cluster stores ${formatBytes(storedBytes)}, and its drives can take ${formatBytes(storedBytes / share)}` : null;
}
