/** Two jobs that keep one server busy get a server each, and notice nothing. */
import { shardOf } from "@cfs/namespace";
import { expect, test } from "vitest";

import { Simulation } from "../engine/simulation.ts";
import { superuser } from "../mount/mount-user.ts";
import { makeDirectories } from "../mount/saved-files.ts";
import { largeCluster } from "./large-cluster.ts";

test("two shards with a lasting load are parted once", async () => {
  const [sim, shardCount] = [new Simulation({ seed: 1 }), 9];
  const cluster = largeCluster(sim, { serverCount: 3, mountCount: 1, shardCount });
  await cluster.start();
  await cluster.until(() => cluster.servers.unsettled);
  const mounted = await cluster.finish("the mount waits", cluster.mount());
  const directories = await cluster.finish("directories", makeDirectories(mounted, 2 * shardCount, 2 * shardCount));
  const leaderOf = (ino: (typeof directories)[number]) => cluster.servers.engine?.shards.team.owners[shardOf(ino, shardCount)];
  const ofShards = [...new Map(directories.map((ino) => [shardOf(ino, shardCount), ino])).values()];
  const busy = ofShards.filter((ino) => leaderOf(ino) === 2).slice(0, 2);
  expect(busy.map(leaderOf)).toEqual([2, 2]);
  const work = async (uid: number): Promise<void> => {
    mounted.session.checkLeases();
    for (const ino of busy) for (let gid = 1; gid <= 150; gid++) await mounted.vfs.setAttributes(ino, { uid, gid }, superuser);
    await mounted.vfs.syncAll();
  };
  const partedSteps: number[] = [];
  for (let step = 1; partedSteps.length < 4 && step < 200; step++) {
    const endUs = sim.nowUs + 500_000;
    await cluster.finish("the job waits", work(step));
    await sim.run(endUs);
    if (new Set(busy.map(leaderOf)).size === 2) partedSteps.push(step);
  }
  expect(partedSteps[0]).toBeGreaterThan(60);
  const parted = busy.map(leaderOf);
  await sim.run(sim.nowUs + 90e6);
  expect(busy.map(leaderOf)).toEqual(parted);
  expect(cluster.servers.unsettled).toBeNull();
  const other = await cluster.finish("the mount waits", cluster.mount());
  for (const ino of busy)
    expect(await cluster.finish("stat", Promise.resolve(other.vfs.getAttributes(ino)))).toMatchObject({
      attributes: { uid: partedSteps.at(-1), gid: 150 },
    });
});
