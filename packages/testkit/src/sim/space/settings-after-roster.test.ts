/** Mounts write while a roster begins, so its engine must know the storage settings at once. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { makeDirectories, saveFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";

test.each(["roster", "start"] as const)("a new file has the parity of its directory right after a new %s", async (kind) => {
  const sim = new Simulation({ seed: 1 });
  const sizes = { logFileBytes: 4 << 20, logChunkBytes: 2 << 20, sessionKeepMs: undefined, defragments: false };
  const plan = { ...drawMountPlan(sim.random.fork("plan")), ...sizes, serverCount: 3, placement: { shardCount: 3, isScattered: true } };
  const cluster = new SimCluster({ sim, plan, rules: standardMountRules });
  const { servers } = cluster;
  const finish = <Result>(work: Promise<Result>): Promise<Result> => cluster.finish("the work waits", work);
  await cluster.start();
  const mount = await finish(cluster.mount());
  const [directory = rootInode] = await finish(makeDirectories(mount, 1));
  await finish(mount.vfs.syncAll());
  const { storage, trees, shards, goals } = servers.engine ?? expect.unreachable();
  await finish(storage.set(directory, "/safe", { redundancy: { k: 1, m: 2 } }).then(() => trees.whenCounted(directory)));
  const parities = async (name: string): Promise<number[]> => {
    await finish(saveFile(mount, { directory, name: name as Name, sizeBytes: 512 << 10 }));
    const found = servers.list.map(({ service }) => Array.fromAsync(service?.engine.shards.segments() ?? []));
    return (await finish(Promise.all(found))).flat().map(({ m }) => m);
  };
  expect(await parities("before")).toEqual([2]);
  // As with a long table of trees. A new process has no earlier engine to learn from.
  using spy = vi.spyOn(Object.getPrototypeOf(goals) as OpenEngine["goals"], "refresh");
  if (kind === "roster") {
    spy.mockResolvedValue(0);
    shards.team.end();
  } else {
    for (const server of servers.list) server.crash("kill");
    for (const server of servers.list) server.start();
  }
  await cluster.until(() => ((servers.engine?.shards.team.epoch ?? 0) > shards.team.epoch ? null : "the next roster serves"));
  expect(await parities("after")).toEqual([2, 2]);
});
