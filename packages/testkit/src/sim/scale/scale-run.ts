/**
 * A large cluster in ten racks loses its coordinator, and then the rack of the next one.
 *
 * Promises: no program gets an error; no session is suspended or lost; after each loss every mount
 * syncs a new file; at the end another mount reads every synced file, while all lost nodes are
 * still away.
 */
import { assert } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";

import type { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { checkFile, makeDirectories, saveFile } from "../mount/saved-files.ts";
import type { SavedFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { measureCosts } from "./cost-meter.ts";
import type { Cost, Role } from "./cost-meter.ts";

export interface ClusterSize {
  readonly serverCount: number;
  readonly mountCount: number;
  readonly shardCount: number;
}

export interface Phase {
  readonly name: "join" | "mount" | "work" | "lost coordinator" | "lost rack" | "read";
  /** Simulated. After a loss it is the longest stall of a program. */
  readonly durationUs: number;
  readonly costs: Record<Role, Cost>;
}

interface User {
  readonly mounted: Mounted;
  readonly directory: InodeNumber;
  readonly files: SavedFile[];
}

const rackCount = 10;
/** Idle nodes ask each other at least every ten seconds. Each mount saves one file in this time. */
const workUs = 10e6;

async function save({ mounted, directory, files }: User, afterUs = 0): Promise<void> {
  await new Promise<void>((resolve) => mounted.node.process.after(afterUs, resolve));
  const file = { directory, name: `f${files.length}` as Name, sizeBytes: 8_192 };
  await saveFile(mounted, file);
  files.push(file);
}

/** Throws when a promise is broken. */
export async function* runAtScale(sim: Simulation, { serverCount, mountCount, shardCount }: ClusterSize): AsyncGenerator<Phase> {
  const sizes = { serverCount, rackCount, placement: { shardCount, isScattered: false }, compactBytes: 1 << 20, runsMax: 256 };
  const plan = { ...drawMountPlan(sim.random), ...sizes, keepsSessions: true, defragments: false };
  const cluster = new SimCluster({ sim, plan, rules: standardMountRules });
  const { servers, wires } = cluster;
  const phase = async (name: Phase["name"], work: () => Promise<unknown>): Promise<Phase> => {
    const beganUs = sim.nowUs;
    const costs = await measureCosts(cluster, work);
    return { name, durationUs: sim.nowUs - beganUs, costs };
  };
  const coordinator = (): number => {
    assert(servers.engine !== undefined, "a server coordinates");
    return servers.engine.shards.team.self;
  };
  yield await phase("join", () => cluster.start());

  const first = await cluster.finish("the first mount waits", cluster.mount());
  const directories = await cluster.finish("the directories are not there", makeDirectories(first, mountCount));
  const mounting = Promise.all(
    directories.map(async (directory, at): Promise<User> => ({ mounted: at === 0 ? first : await cluster.mount(), directory, files: [] })),
  );
  yield await phase("mount", () => cluster.finish("mounts wait for their sessions", mounting));
  const users = await mounting;
  const each = (work: (user: User, at: number) => Promise<unknown>): Promise<unknown> =>
    cluster.finish("programs wait", Promise.all(users.map(work)));
  yield await phase("work", () => each((user, at) => save(user, (workUs * (at + 1)) / mountCount)));

  yield await phase("lost coordinator", () => {
    servers.list[coordinator() - 1]?.crash("kill");
    return each((user) => save(user));
  });

  await cluster.until(() => (servers.engine === undefined ? "no server coordinates" : null));
  const rack = coordinator() % rackCount;
  const isInRack = (id: number): boolean => id <= serverCount && id % rackCount === rack;
  yield await phase("lost rack", () => {
    // Machines without power close no connections.
    wires.partition((one, other) => isInRack(one) || isInRack(other));
    for (const server of servers.list) if (isInRack(server.process.id) && server.process.isUp) server.crash("power");
    return each((user) => save(user));
  });

  yield await phase("read", () =>
    each(async ({ mounted }, at) => {
      for (const file of (users.at(at - 1) as User).files) await checkFile(mounted, file);
    }),
  );
}
