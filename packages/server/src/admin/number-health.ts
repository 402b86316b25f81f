/** The two counters that a very busy file system can use up (docs/internals/counters.md). */
import type { Reason } from "@cfs/api";
import type { Ports } from "@cfs/engine";
import { cutMax, inodeCountMax } from "@cfs/namespace";
import { reason } from "./reasons.ts";

/** What is used of each, from 0 to 1. */
export type NumberShares = Readonly<Record<"inode" | "snapshot", number>>;

/** A third of the file system's age is left then, to move its data. */
const warningShare = 0.75;

/** Only on the coordinator. The numbers of a shard that is not heard count as unused. */
export function numberShares({ overview, shards }: Ports<"overview" | "shards">): NumberShares {
  const usedCount = overview.summaries.reduce((sum, { usedInodeCounts = 0 }) => sum + usedInodeCounts, 0);
  return { inode: Math.max(0, usedCount / inodeCountMax), snapshot: shards.first.state.versions.cuts.lastReserved / cutMax };
}

export function numberReasons(shares: NumberShares): Reason[] {
  const advice = "before they end, copy the files to a new cluster; keep this one while you need its snapshots, trash or settings";
  return Object.entries(shares).flatMap(([subject, share]) =>
    share < warningShare
      ? []
      : reason("numbers-low", `${Math.floor(100 * share)} % of all ${subject} numbers are used`, { subject, advice }),
  );
}
