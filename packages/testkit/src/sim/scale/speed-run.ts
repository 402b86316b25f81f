/**
 * How many metadata operations a cluster carries out for a second of the CPU time of its busiest
 * node. That node would limit a real cluster.
 *
 * Each mount makes empty files in its directory, and waits after each batch until they are durable.
 */
import type { Name } from "@cfs/core";

import type { Simulation } from "../engine/simulation.ts";
import { plainFile } from "../mount/crowd-program.ts";
import { superuser } from "../mount/mount-user.ts";
import { measureCosts } from "./cost-meter.ts";
import type { Cost } from "./cost-meter.ts";
import { largeCluster, mountUsers } from "./large-cluster.ts";
import type { ClusterSize, User } from "./large-cluster.ts";

export interface Speed {
  readonly operationCount: number;
  /** In the order of their numbers. */
  readonly nodes: readonly Cost[];
  readonly coordinator: Cost;
}

const batchSize = 16;
/** Followers store their state up to a second later. That belongs to the work. */
const aftermathUs = 1_200_000;

async function makeFiles({ mounted: { vfs, session }, directory }: User, prefix: string, count: number): Promise<void> {
  for (let at = 1; at <= count; at++) {
    session.checkLeases();
    const { attributes } = await vfs.makeNode(directory, `${prefix}${at}` as Name, plainFile, superuser);
    vfs.forget(attributes.ino, 1);
    if (at % batchSize === 0 || at === count) await vfs.syncAll();
  }
}

/** `fileCount`: of each mount. */
export async function measureSpeed(sim: Simulation, size: ClusterSize, fileCount: number): Promise<Speed> {
  const cluster = largeCluster(sim, size);
  await cluster.start();
  // For its checks, the simulator has one follower run commands as a leader does.
  for (const server of cluster.servers.list)
    for (const group of server.replicas?.heldGroups ?? []) server.replicas?.machine(group).users.delete(server);
  const users = await mountUsers(cluster, size.mountCount);
  const work = async (prefix: string, count: number): Promise<void> => {
    await cluster.finish("programs wait", Promise.all(users.map((user) => makeFiles(user, prefix, count))));
    await sim.run(sim.nowUs + aftermathUs);
  };
  // Lanes open, and the compiler does its work.
  await work("early", Math.ceil(fileCount / 4));
  const { nodes, coordinator } = await measureCosts(cluster, () => work("file", fileCount));
  return { operationCount: users.length * fileCount, nodes, coordinator };
}
