/**
 * The background work of an engine. It closes in this order: later workers wait for earlier ones.
 */
import type { Engine } from "../engine.ts";
import type { Worker, WorkerPlan } from "./worker.ts";
import type { Workers } from "./workers.ts";

type HistoryWorkers = Readonly<Record<"retention" | "caches" | "feed" | "trash" | "scheduler" | "versions" | "trimmer", Worker>>;
export type EngineWorkers = HistoryWorkers &
  Readonly<
    Record<
      | "deduper"
      | "recompressor"
      | "savings"
      | "quotas"
      | "trees"
      | "scrubber"
      | "repairer"
      | "healer"
      | "sweeper"
      | "reclaimer"
      | "defragmenter"
      | "compactor"
      | "references"
      | "packer",
      Worker
    >
  >;

type TreeWorkers = Pick<EngineWorkers, "deduper" | "recompressor" | "savings" | "quotas" | "trees">;
type Add = (name: string, plan: Omit<WorkerPlan, "name">) => Worker;

/** Those that decide how long files and their history stay. */
function addHistoryWorkers(add: Add, engine: Engine): HistoryWorkers {
  return {
    retention: add("retention", {
      task: "locks new files, and ends the locks whose date has come",
      intervalMs: 500,
      step: () => engine.keep.retentionStep(),
      close: async () => engine.keep.close(),
    }),
    caches: add("caches", {
      task: "removes files from cache directories, by age and by last use",
      intervalMs: 500,
      step: () => engine.keep.cacheStep(),
      close: async () => engine.keep.close(),
    }),
    feed: add("feed", {
      task: "cuts the feed of changes into batches, and drops old events",
      intervalMs: 250,
      step: () => (engine.shards.team.isCoordinator ? engine.feed.keeper.round() : "done"),
    }),
    trash: add("trash", {
      task: "purges the trash by age, and when space is short",
      intervalMs: 500,
      step: async () => {
        if (engine.shards.team.isCoordinator) await engine.trash.settle();
        await engine.trashPurger.round();
        if (engine.shards.team.isCoordinator) await engine.trash.followPaths();
      },
      close: async () => engine.trashPurger.close(),
    }),
    scheduler: add("scheduler", {
      task: "makes and deletes the snapshots of schedules",
      intervalMs: 1_000,
      step: () => (engine.shards.team.isCoordinator ? engine.schedules.step() : Promise.resolve("done" as const)),
      close: async () => engine.schedules.close(),
    }),
    versions: add("versions", {
      task: "frees what deleted snapshots have held",
      intervalMs: 500,
      step: async () => {
        if (engine.shards.team.isCoordinator) await engine.snapshots.dropVoidCuts();
        await engine.versionSweeper.round();
      },
      close: async () => engine.versionSweeper.close(),
    }),
    trimmer: add("trimmer", {
      task: "counts what snapshots hold, and frees what lies outside them",
      intervalMs: 2_000,
      step: () => engine.heldSpace.passIfDue(),
      close: () => engine.heldSpace.close(),
    }),
  };
}

function addTreeWorkers(add: Add, engine: Engine): TreeWorkers {
  return {
    deduper: add("deduper", {
      task: "stores equal chunks only once",
      intervalMs: 500,
      step: () => engine.deduper.step(),
      progress: () => ({ doneBytes: engine.deduper.bytesExamined, remainingBytes: engine.deduper.waitingBytes }),
      close: async () => engine.deduper.close(),
    }),
    recompressor: add("recompressor", {
      task: "stores old data with zstd, and similar chunks as deltas",
      intervalMs: 500,
      step: () => engine.recompressor.step(),
      progress: () => ({ doneBytes: engine.recompressor.bytesMoved, remainingBytes: engine.recompressor.waitingBytes }),
      close: async () => engine.recompressor.close(),
    }),
    savings: add("savings", {
      task: "counts what dedupe and compression save",
      intervalMs: 5_000,
      step: () => (engine.shards.team.isCoordinator ? engine.savings.countIfDue() : "done"),
      close: async () => engine.savings.close(),
    }),
    quotas: add("quotas", {
      task: "follows grace periods, and stops mounts that ignore a quota",
      needsAllShards: false,
      intervalMs: 250,
      step: () => (engine.shards.team.isCoordinator ? engine.quotas.round() : "done"),
    }),
    trees: add("trees", {
      task: "counts the directories that have a quota or another setting",
      intervalMs: 250,
      step: () => (engine.shards.team.isCoordinator ? engine.trees.round().then(() => engine.quotas.countOwners()) : "done"),
      close: async () => engine.trees.close(),
    }),
  };
}

function addScrubber(add: Add, engine: Engine, intervalMs: number): Worker {
  return add("scrubber", {
    task: "reads and verifies all data once in a period",
    needsAllShards: false,
    intervalMs,
    step: () => engine.scrubber.step(),
    progress: () => ({ doneBytes: engine.scrubber.checkedBytes, remainingBytes: engine.scrubber.remainingBytes }),
    close: async () => engine.scrubber.close(),
  });
}

function addSegmentWorkers(add: Add, engine: Engine): Omit<EngineWorkers, keyof (HistoryWorkers & TreeWorkers) | "scrubber"> {
  return {
    repairer: add("repairer", {
      task: "rebuilds and moves fragments",
      needsAllShards: false,
      intervalMs: 10_000,
      step: () => engine.repairer.addMissing().then(() => "done"),
      progress: () => ({ doneBytes: engine.repairer.repairedBytes, remainingBytes: engine.healer.census.moveBytes }),
      close: () => engine.repairer.close(),
    }),
    healer: add("healer", {
      task: "finds data that has to move",
      needsAllShards: false,
      intervalMs: 250,
      step: () => engine.healer.tick(),
      close: () => engine.healer.close(),
    }),
    sweeper: add("sweeper", {
      task: "frees unused space of earlier starts",
      // Long enough for a burst of deletes to end.
      intervalMs: 3_000,
      step: async () => (!engine.shards.team.isCoordinator || (await engine.sweeper.sweep()) ? "done" : undefined),
      progress: () => ({ doneBytes: engine.sweeper.bytesGivenBack, remainingBytes: 0 }),
      close: async () => engine.sweeper.close(),
    }),
    reclaimer: add("reclaimer", {
      task: "frees deleted data",
      needsAllShards: false,
      intervalMs: 500,
      step: () => engine.reclaimer.round(),
      progress: () => ({ doneBytes: engine.reclaimer.bytesDropped, remainingBytes: engine.reclaimer.deadBytes }),
      close: async () => engine.reclaimer.close(),
    }),
    defragmenter: add("defragmenter", {
      task: "puts overwritten parts of files together again",
      needsAllShards: false,
      // At most 12 MiB/s.
      intervalMs: 500,
      step: () => engine.defragmenter.step(),
      progress: () => ({ doneBytes: engine.defragmenter.bytesMoved, remainingBytes: engine.defragmenter.waitingBytes }),
    }),
    compactor: add("compactor", {
      task: "compacts and re-encodes segments",
      needsAllShards: false,
      // At most 32 MiB/s are re-encoded, unless the safety of data waits for it.
      intervalMs: 500,
      step: () => engine.compactor.reencode(),
      progress: () => ({ doneBytes: engine.compactor.bytesMoved, remainingBytes: engine.healer.census.reencodeBytes }),
      close: () => engine.compactor.close(),
    }),
    references: add("references", {
      task: "finds the files that share a segment",
      needsAllShards: false,
      intervalMs: 500,
      step: () => engine.references.walkIfDue(),
      close: async () => engine.references.close(),
    }),
    packer: add("packer", {
      task: "moves data from the journal to segments",
      needsAllShards: false,
      intervalMs: 2_000,
      step: () => engine.packer.requeue().then(() => "done"),
      progress: () => ({ doneBytes: engine.packer.bytesPacked, remainingBytes: engine.packQueue.bytes }),
      close: () => engine.packer.close(),
    }),
  };
}

/** Reads the parts of `engine` only later, because some of them are built with their worker. */
export function addEngineWorkers(workers: Workers, engine: Engine, scrubLookMs: number): EngineWorkers {
  const add: Add = (name, plan) => workers.add({ name, ...plan });
  return {
    ...addHistoryWorkers(add, engine),
    ...addTreeWorkers(add, engine),
    scrubber: addScrubber(add, engine, scrubLookMs),
    ...addSegmentWorkers(add, engine),
  };
}
