/**
 * The background work of an engine. It closes in this order: later workers wait for earlier ones.
 */
import type { Discarder } from "./features/discards/discarder.ts";
import type { Feed } from "./features/feed/feed.ts";
import type { Keep } from "./features/keep/keep.ts";
import type { Quotas } from "./features/quotas/quotas.ts";
import type { SavingsCounts } from "./features/reduce/savings-counts.ts";
import type { SegmentWork } from "./segment-work.ts";
import type { Shards } from "./shards/shards.ts";
import type { HeldSpace } from "./features/snapshots/held-space.ts";
import type { Schedules } from "./features/snapshots/schedules.ts";
import type { Snapshots } from "./features/snapshots/snapshots.ts";
import type { TrashPurger } from "./features/trash/trash-purger.ts";
import type { Trash } from "./features/trash/trash.ts";
import type { Trees } from "./features/trees/trees.ts";
import type { Checker } from "./upkeep/check/checker.ts";
import type { Worker, WorkerPlan } from "./shards/workers/worker.ts";
import type { Workers } from "./shards/workers/workers.ts";

export interface Features {
  readonly shards: Pick<Shards, "team">;
  readonly checker: Checker;
  readonly keep: Keep;
  readonly feed: Feed;
  readonly trash: Trash;
  readonly trashPurger: TrashPurger;
  readonly discarder: Discarder;
  readonly schedules: Schedules;
  readonly snapshots: Snapshots;
  readonly heldSpace: HeldSpace;
  readonly quotas: Quotas;
  readonly trees: Trees;
  readonly savings: SavingsCounts;
}

type Named<Name extends string> = Readonly<Record<Name, Worker>>;
type HistoryWorkers = Named<"retention" | "caches" | "feed" | "trash" | "discarder" | "scheduler" | "versions" | "trimmer">;
type TreeWorkers = Named<"mover" | "deduper" | "recompressor" | "savings" | "quotas" | "trees">;
type RepairWorkers = Named<"lister" | "scrubber" | "comparer" | "repairer" | "healer">;
type SpaceWorkers = Named<"sweeper" | "reclaimer" | "defragmenter" | "compactor" | "references" | "packer">;
export type EngineWorkers = Named<"checker"> & HistoryWorkers & TreeWorkers & RepairWorkers & SpaceWorkers;
type Add = (name: string, plan: Omit<WorkerPlan, "name">) => Worker;

/** Those that decide how long files and their history stay. */
function addHistoryWorkers(add: Add, features: Features, { versionSweeper }: SegmentWork): HistoryWorkers {
  const { shards, keep, feed, trash, trashPurger, discarder, schedules, snapshots, heldSpace } = features;
  return {
    retention: add("retention", {
      task: "locks new files, and ends the locks whose date has come",
      intervalMs: 500,
      step: () => keep.retentionStep(),
      walk: keep.retention.walk,
      close: async () => keep.close(),
    }),
    caches: add("caches", {
      task: "removes files from cache directories, by age and by last use",
      intervalMs: 500,
      step: () => keep.cacheStep(),
      walk: keep.caches.walk,
      close: async () => keep.close(),
    }),
    feed: add("feed", {
      task: "cuts the feed of changes into batches, and drops old events",
      intervalMs: 250,
      step: () => (shards.team.isCoordinator ? feed.keeper.round() : "done"),
    }),
    trash: add("trash", {
      task: "purges the trash by age, and when space is short",
      intervalMs: 500,
      step: async () => {
        if (shards.team.isCoordinator) await trash.settle();
        await trashPurger.round();
        if (shards.team.isCoordinator) await trash.followPaths();
      },
      walk: trashPurger.walk,
    }),
    discarder: add("discarder", {
      task: "deletes discarded directories",
      intervalMs: 500,
      step: () => (shards.team.isCoordinator ? discarder.round() : "done"),
      waitingCount: () => discarder.treeCount,
      walk: discarder.walk,
      close: async () => keep.leases.close(),
    }),
    scheduler: add("scheduler", {
      task: "makes and deletes the snapshots of schedules",
      intervalMs: 1_000,
      step: () => (shards.team.isCoordinator ? schedules.step() : Promise.resolve("done" as const)),
      close: async () => schedules.close(),
    }),
    versions: add("versions", {
      task: "frees what deleted snapshots have held",
      isByTenure: true,
      intervalMs: 500,
      step: async () => {
        if (shards.team.isCoordinator && !shards.team.isOver) await snapshots.dropVoidCuts();
        await versionSweeper.round();
      },
      walk: versionSweeper.walk,
    }),
    trimmer: add("trimmer", {
      task: "counts what snapshots hold, and frees what lies outside them",
      intervalMs: 2_000,
      step: () => heldSpace.passIfDue(),
      walk: heldSpace.walk,
      close: () => heldSpace.close(),
    }),
  };
}

function addTreeWorkers(
  add: Add,
  { shards, savings, quotas, trees }: Features,
  { mover, deduper, recompressor }: SegmentWork,
): TreeWorkers {
  return {
    mover: add("mover", {
      task: "gives resting data the code and the class of its directory",
      isByTenure: true,
      intervalMs: 1_000,
      step: () => mover.step(),
      progress: () => ({ doneBytes: mover.figures.movedBytes, remainingBytes: mover.figures.dueBytes }),
      walk: mover.walk,
    }),
    deduper: add("deduper", {
      task: "stores equal chunks only once",
      isByTenure: true,
      intervalMs: 500,
      step: () => deduper.step(),
      progress: () => ({ doneBytes: deduper.bytesExamined, remainingBytes: deduper.waitingBytes }),
      walk: deduper.walk,
    }),
    recompressor: add("recompressor", {
      task: "stores old data with zstd, and similar chunks as deltas",
      isByTenure: true,
      intervalMs: 500,
      step: () => recompressor.step(),
      progress: () => ({ doneBytes: recompressor.bytesMoved, remainingBytes: recompressor.waitingBytes }),
      close: async () => recompressor.close(),
    }),
    savings: add("savings", {
      task: "counts what dedupe and compression save",
      intervalMs: 5_000,
      step: () => (shards.team.isCoordinator ? savings.countIfDue() : "done"),
      close: async () => savings.close(),
    }),
    quotas: add("quotas", {
      task: "follows grace periods, and stops mounts that ignore a quota",
      needsAllShards: false,
      intervalMs: 250,
      step: () => (shards.team.isCoordinator ? quotas.round() : "done"),
    }),
    trees: add("trees", {
      task: "counts the directories that have a quota or another setting",
      intervalMs: 250,
      step: () => (shards.team.isCoordinator ? trees.round().then(() => quotas.countOwners()) : "done"),
      walk: trees.walk,
    }),
  };
}

function addRepairWorkers(add: Add, { firstPass, scrubber, comparer, repairer, healer }: SegmentWork, scrubLookMs: number): RepairWorkers {
  return {
    lister: add("lister", {
      task: "lists older segments, once after an upgrade or a restore",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: 1_000,
      step: () => firstPass.round(),
      progress: () => firstPass.progress,
      close: async () => firstPass.close(),
    }),
    scrubber: add("scrubber", {
      task: "reads and verifies all data once in a period",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: scrubLookMs,
      step: () => scrubber.step(),
      progress: () => ({ doneBytes: scrubber.checkedBytes, remainingBytes: scrubber.remainingBytes }),
      close: async () => scrubber.close(),
    }),
    comparer: add("comparer", {
      task: "compares the replicas of each shard once in a period",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: scrubLookMs,
      step: () => comparer.step(),
      close: async () => comparer.close(),
    }),
    repairer: add("repairer", {
      task: "rebuilds and moves fragments",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: 10_000,
      step: () => repairer.addDue().then(() => "done"),
      progress: () => ({ doneBytes: repairer.repairedBytes, remainingBytes: healer.census.moveBytes }),
      close: () => repairer.close(),
    }),
    healer: add("healer", {
      task: "finds data that has to move",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: 250,
      step: () => healer.tick(),
      close: () => healer.close(),
    }),
  };
}

function addSpaceWorkers(add: Add, { shards, checker }: Features, work: SegmentWork): SpaceWorkers {
  const { sweeper, reclaimer, defragmenter, compactor, healer, references, packer, packQueue } = work;
  return {
    sweeper: add("sweeper", {
      task: "frees unused space of earlier starts",
      // Long enough for a burst of deletes to end.
      intervalMs: 3_000,
      step: async () => (!shards.team.isCoordinator || (await sweeper.sweep()) ? "done" : undefined),
      progress: () => ({ doneBytes: sweeper.bytesGivenBack, remainingBytes: 0 }),
      items: () => sweeper.items,
      close: async () => sweeper.close(),
    }),
    reclaimer: add("reclaimer", {
      task: "frees deleted data",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: 500,
      // oxlint-disable-next-line typescript/no-misused-promises -- finally waits for this promise
      step: () => work.reclaim().finally(() => checker.thawIfStopped()),
      progress: () => ({ doneBytes: reclaimer.bytesDropped, remainingBytes: reclaimer.remainingBytes }),
      close: async () => reclaimer.close(),
    }),
    defragmenter: add("defragmenter", {
      task: "puts overwritten parts of files together again",
      isByTenure: true,
      needsAllShards: false,
      // At most 12 MiB/s.
      intervalMs: 500,
      step: () => defragmenter.step(),
      progress: () => ({ doneBytes: defragmenter.bytesMoved, remainingBytes: defragmenter.waitingBytes }),
    }),
    compactor: add("compactor", {
      task: "compacts, joins and re-encodes segments",
      isByTenure: true,
      needsAllShards: false,
      // At most 32 MiB/s are re-encoded, unless the safety of data waits for it.
      intervalMs: 500,
      step: () => work.compact(),
      progress: () => ({ doneBytes: compactor.bytesMoved, remainingBytes: healer.census.reencodeBytes }),
      close: () => compactor.close(),
    }),
    references: add("references", {
      task: "finds the files that share a segment",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: 500,
      step: () => references.walkIfDue(),
      close: async () => references.close(),
    }),
    packer: add("packer", {
      task: "moves data from the journal to segments",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: 2_000,
      step: () => packer.takeOver().then(() => "done"),
      progress: () => ({ doneBytes: packer.bytesPacked, remainingBytes: packQueue.bytes }),
      // Its pace lets a write wait for a minute at most.
      queue: () => (packQueue.length === 0 ? [] : [{ id: packer.roundCount }]),
      close: () => packer.close(),
    }),
  };
}

export function addEngineWorkers(workers: Workers, features: Features, work: SegmentWork, scrubLookMs: number): EngineWorkers {
  const add: Add = (name, plan) => workers.add({ name, ...plan });
  return {
    checker: add("checker", {
      task: "checks records and the headers of fragments for cfs fsck",
      isByTenure: true,
      needsAllShards: false,
      intervalMs: 500,
      step: () => features.checker.step(),
      items: () => features.checker.progress,
      close: async () => features.checker.close(),
    }),
    ...addHistoryWorkers(add, features, work),
    ...addTreeWorkers(add, features, work),
    ...addRepairWorkers(add, work, scrubLookMs),
    ...addSpaceWorkers(add, features, work),
  };
}
