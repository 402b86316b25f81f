/** A cluster in ten racks, in which each mount has a directory of its own. */
import type { InodeNumber } from "@cfs/core";

import type { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { makeDirectories } from "../mount/saved-files.ts";
import type { SavedFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";

export interface ClusterSize {
  readonly serverCount: number;
  readonly mountCount: number;
  readonly shardCount: number;
  /** Of each server. Default: 1. */
  readonly driveCount?: number;
}

export interface User {
  readonly mounted: Mounted;
  readonly directory: InodeNumber;
  readonly files: SavedFile[];
}

export const rackCount = 10;

export function largeCluster(sim: Simulation, { serverCount, shardCount, driveCount = 1 }: ClusterSize): SimCluster {
  const sizes = { serverCount, driveCount, rackCount, placement: { shardCount, isScattered: false }, compactBytes: 1 << 20, runsMax: 256 };
  // Servers pack small files, as outside of the simulator.
  const plan = { ...drawMountPlan(sim.random), ...sizes, keepsSessions: true, defragments: false, packedRecordsMin: 0, graceMs: 600_000 };
  return new SimCluster({ sim, plan, rules: standardMountRules });
}

/** The first mount makes the directories. Then all others start at once. */
export async function mountUsers(cluster: SimCluster, count: number): Promise<User[]> {
  const first = await cluster.finish("the first mount waits", cluster.mount());
  // A burst takes no simulated time, so all its directories would go to the first few shards.
  const making = makeDirectories(first, count, first.session.placement.shardCount);
  const directories = await cluster.finish("the directories are not there", making);
  const users = directories.map(async (directory, at) => ({ mounted: at === 0 ? first : await cluster.mount(), directory, files: [] }));
  return cluster.finish("mounts wait for their sessions", Promise.all(users));
}
