/** What the engine of one node reports to the coordinator about its shards. Plain data. */
import type { DifferingReplica } from "@cfs/api";
import type { Progress } from "@cfs/core";
import { inodeCountMax, unusedCount } from "@cfs/namespace";
import type { KeepSums, TrashSums, Usage } from "@cfs/namespace";
import type { SessionServer } from "@cfs/session/server";
import type { Scrubber, ScrubFigures } from "../../upkeep/check/scrubber.ts";
import type { Mover, MoverFigures } from "../../upkeep/classes/mover.ts";
import type { DriveTable } from "../../io/placement/drive-table.ts";
import type { Keep } from "../keep/keep.ts";
import type { CensusResult } from "../../upkeep/repair/census.ts";
import type { Repairer, RepairProblem } from "../../upkeep/repair/repairer.ts";
import type { Healer } from "../../upkeep/repair/healer.ts";
import type { Comparer } from "../../upkeep/check/comparer.ts";
import type { PackQueue } from "../../upkeep/pack/pack-queue.ts";
import type { Packer } from "../../upkeep/pack/packer.ts";
import type { Compactor } from "../../upkeep/reclaim/compactor.ts";
import type { Reclaimer } from "../../upkeep/reclaim/reclaimer.ts";
import type { Shards } from "../../shards/shards.ts";
import { sumOfTrash, trashSumsOf } from "../trash/trash-shards.ts";
import type { WorkerGuard } from "../../shards/workers/worker-guard.ts";

export interface SummaryParts {
  readonly shards: Shards;
  readonly table: DriveTable;
  readonly work: {
    readonly healer: Pick<Healer, "census" | "isCurrent" | "progress" | "emptyAmong">;
    readonly repairer: Pick<Repairer, "isBalancing" | "progress" | "damage">;
    readonly compactor: Pick<Compactor, "narrow" | "hasSpace" | "segmentsCompacted" | "bytesReencoded">;
    readonly reclaimer: Pick<Reclaimer, "deadSegments" | "segmentsDropped">;
    readonly packer: Pick<Packer, "segmentsPacked">;
    readonly packQueue: Pick<PackQueue, "bytes" | "length">;
    readonly mover: Pick<Mover, "figures" | "progress">;
    readonly scrubber: Pick<Scrubber, "figures">;
    readonly comparer: Pick<Comparer, "differing">;
  };
  readonly trash: { readonly excess: { readonly earlyBytes: number } };
  readonly trashPurger: { readonly earlyBytes: number };
  readonly keep: Pick<Keep, "retention" | "defaults">;
  readonly inspection: { readonly readCount: number };
  readonly sessions: Pick<SessionServer, "sessions">;
  readonly heldSpace: { readonly totalBytes: number };
  readonly guard: Pick<WorkerGuard, "stopped">;
}

/** Counters begin when the node begins to serve. */
export type Counts = Readonly<
  Record<
    | "appliedIndex"
    | "packBytes"
    | "packWrites"
    | "packed"
    | "dead"
    | "dropped"
    | "compacted"
    | "repairQueued"
    | "repaired"
    | "repairedBytes"
    | "reencodeWaiting"
    | "reencoded"
    | "reencodedBytes"
    | "bytesRead"
    | "degradedReads"
    | "checksumErrors"
    | "recordsRead",
    number
  >
>;

export interface Summary {
  /** Of the tables that the node has followed. */
  readonly mapEpoch: number;
  readonly usage: Usage;
  readonly counts: Counts;
  readonly census: CensusResult;
  readonly isCurrent: boolean;
  /** A coordinator of 0.3.0 moves no shards meanwhile. */
  readonly isBalancing: boolean;
  readonly hasSpace: boolean;
  readonly healing: Progress | null;
  /** The node stores nothing more on these drives, and its shards have nothing there. */
  readonly emptyDrives: readonly number[];
  readonly slowDrives: readonly number[];
  /** The first of them. */
  readonly problems: readonly RepairProblem[];
  /** An older release does not report it. */
  readonly problemCount?: number;
  /** An older release has no trash. */
  readonly trash?: TrashSums & { readonly earlyBytes: number };
  /** An older release has no retention, or does not say which file is overdue. */
  readonly retention?: KeepSums & { readonly overdueSec: number; readonly overdueIno?: number };
  /** An older release does not scrub by itself. */
  readonly scrub?: ScrubFigures;
  /** An older release does not compare replicas. */
  readonly differingReplicas?: readonly DifferingReplica[];
  /** An older release has no mover. */
  readonly mover?: MoverFigures & { readonly progress: Progress | null };
  /** An older release does not report it. */
  readonly usedInodeCounts?: number;
  readonly contradictions: readonly string[];
  /** An older release does not report them. */
  readonly stoppedWorkers?: readonly { readonly node: number; readonly name: string }[];
  /** File data that only snapshots hold. An older release has none. */
  readonly heldBytes?: number;
  /** The number of leases, by client. */
  readonly leases: Readonly<Record<string, number>>;
}

const problemsMax = 1_000;

export function summaryOf(parts: SummaryParts, countsLeases = true): Summary {
  const { shards, table, sessions } = parts;
  const { healer, repairer, compactor, scrubber } = parts.work;
  const drives = table.records.map(({ index }) => index);
  const writable = new Set(table.segments.planner.writable.map(({ index }) => index));
  return {
    mapEpoch: table.plannedEpoch,
    usage: shards.usage(),
    counts: countsOf(parts),
    census: healer.census.result,
    isCurrent: healer.isCurrent,
    isBalancing: repairer.isBalancing,
    hasSpace: compactor.narrow.waiting === 0 || compactor.hasSpace,
    healing: healer.progress,
    emptyDrives: healer.emptyAmong(drives.filter((drive) => !writable.has(drive))),
    slowDrives: drives.filter((drive) => table.segments.slow.has(drive)),
    trash: { ...sumOfTrash(shards.list.map(trashSumsOf)), earlyBytes: parts.trashPurger.earlyBytes + parts.trash.excess.earlyBytes },
    retention: { ...parts.keep.retention.ownSums, overdueSec: parts.keep.defaults.overdueSec, overdueIno: parts.keep.defaults.overdueIno },
    problems: repairer.progress.problems.slice(0, problemsMax),
    problemCount: repairer.damage.count,
    mover: { ...parts.work.mover.figures, progress: parts.work.mover.progress },
    scrub: scrubber.figures,
    differingReplicas: parts.work.comparer.differing,
    usedInodeCounts: usedInodeCountsOf(shards),
    contradictions: shards.list.flatMap(({ state }) => [...state.damage]),
    stoppedWorkers: [...parts.guard.stopped.keys()].map((name) => ({ node: shards.team.self, name })),
    heldBytes: parts.heldSpace.totalBytes,
    leases: Object.fromEntries(
      (countsLeases ? sessions.sessions : []).filter(({ leases }) => leases > 0).map(({ clientId, leases }) => [clientId, leases]),
    ),
  };
}

function usedInodeCountsOf({ list, count }: Shards): number {
  const superblocks = list.flatMap(({ state }) => state.superblock() ?? []);
  return superblocks.reduce((sum, superblock) => sum + Math.floor(inodeCountMax / count) - unusedCount(superblock), 0);
}

function countsOf({ shards, table, work, inspection }: SummaryParts): Counts {
  const { repairer, compactor, reclaimer, packer, packQueue } = work;
  const { bytesRead, degradedReads, checksumErrors } = table.segments.counts;
  const { queued: repairQueued, repaired, repairedBytes } = repairer.progress;
  return {
    appliedIndex: shards.list.reduce((sum, shard) => sum + shard.appliedIndex, 0),
    packBytes: packQueue.bytes,
    packWrites: packQueue.length,
    packed: packer.segmentsPacked,
    dead: reclaimer.deadSegments,
    dropped: reclaimer.segmentsDropped,
    compacted: compactor.segmentsCompacted,
    repairQueued,
    repaired,
    repairedBytes,
    reencodeWaiting: compactor.narrow.waiting,
    reencoded: compactor.narrow.reencoded,
    reencodedBytes: compactor.bytesReencoded,
    bytesRead,
    degradedReads,
    checksumErrors,
    recordsRead: inspection.readCount,
  };
}
