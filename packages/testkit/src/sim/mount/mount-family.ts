/**
 * What ships between the calls of a kernel and the log, joined: mounts, their sessions and a server
 * that crashes.
 */
import { coverageByWord } from "../family.ts";
import type { Family, RunOptions, RunOutcome } from "../family.ts";
import { bySumsAbove, standardMountRules } from "./mount-rules.ts";
import {
  drawClusterPlan,
  drawFeedPlan,
  drawShardedPlan,
  drawSnapshotsPlan,
  drawTrashPlan,
  withLostAnswers,
  withMoves,
} from "./mount-plan.ts";
import { runMount } from "./mount-run.ts";
import { plantedClusterBugs, plantedShardedBugs } from "./planted-cluster.ts";
import { plantedFeedBugs } from "./planted-feed.ts";
import { mountRulesWithBug, plantedMountBugs } from "./planted-mounts.ts";
import { plantedSnapshotBugs, plantedTrashBugs } from "./planted-snapshots.ts";

export const mountFamily: Family = {
  name: "mount",
  about: "a server and 2 or 3 mounts: crashes, power failures, broken connections, mounts that die or stand still",
  planted: Object.keys(plantedMountBugs),
  run: (seed: number, options: RunOptions): Promise<RunOutcome> =>
    runMount(seed, options, options.planted === null ? standardMountRules : mountRulesWithBug(options.planted)),
};

export const shardedFamily: Family = {
  name: "sharded",
  about: "as mount, with 2 to 4 shards and every directory in another one",
  planted: Object.keys(plantedShardedBugs),
  run: (seed: number, options: RunOptions): Promise<RunOutcome> =>
    runMount(seed, options, { ...standardMountRules, ...plantedShardedBugs[options.planted ?? ""] }, (random) =>
      withLostAnswers(drawShardedPlan(random), random),
    ),
};

/** About half of its runs have segments, and heal by sums. The families below read the records. */
export const clusterFamily: Family = {
  name: "cluster",
  about: "as sharded, with 3 to 8 servers that all serve: also partitions, joins, drains and rebuilds",
  planted: Object.keys(plantedClusterBugs),
  run: (seed: number, options: RunOptions): Promise<RunOutcome> =>
    runMount(seed, options, { ...standardMountRules, ...(plantedClusterBugs[options.planted ?? ""] ?? bySumsAbove(0)) }, (random) =>
      withMoves(withLostAnswers(drawClusterPlan(random), random), random),
    ),
  coverage: coverageByWord,
};

export const snapshotsFamily: Family = {
  name: "snapshots",
  about: "as sharded or cluster, while snapshots are made, read and deleted",
  planted: Object.keys(plantedSnapshotBugs),
  run: (seed: number, options: RunOptions): Promise<RunOutcome> =>
    runMount(seed, options, { ...standardMountRules, ...plantedSnapshotBugs[options.planted ?? ""] }, drawSnapshotsPlan),
};

export const trashFamily: Family = {
  name: "trash",
  about: "as snapshots, while deleted files are restored from a trash",
  planted: Object.keys(plantedTrashBugs),
  run: (seed: number, options: RunOptions): Promise<RunOutcome> =>
    runMount(seed, options, { ...standardMountRules, ...plantedTrashBugs[options.planted ?? ""] }, drawTrashPlan),
};

export const feedFamily: Family = {
  name: "feed",
  about: "as trash, while somebody reads the feed of changes",
  planted: Object.keys(plantedFeedBugs),
  run: (seed: number, options: RunOptions): Promise<RunOutcome> =>
    runMount(seed, options, { ...standardMountRules, ...plantedFeedBugs[options.planted ?? ""] }, drawFeedPlan),
};
