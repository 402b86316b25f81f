/** A read of a mount can outlast its roster, and then meets the tier of the next one. */
import { defects } from "@cfs/core";
import type { Name } from "@cfs/core";
import { DriveFill } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import { afterEach, expect, test, vi } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { checkFile, makeDirectories, saveFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { SimTier } from "./sim-tier.ts";

const rates = { uploadBytesPerSecond: 0, downloadBytesPerSecond: 0 };
const tierOptions = { mode: "cache", ageMs: 0, intervalMs: 300, retentionMs: 4_000, drillEveryMs: 0, ...rates } as const;

afterEach(() => {
  vi.restoreAllMocks();
  defects.onDefect = null;
});

test("a server survives a read from the bucket whose shard has left it", async () => {
  const sim = new Simulation({ seed: 1 });
  const tier = new SimTier(sim);
  const shape = { serverCount: 3, placement: { shardCount: 6, isScattered: true }, sessionKeepMs: undefined, logFileBytes: 4 << 20 };
  const plan = { ...drawMountPlan(sim.random), ...shape };
  const cluster = new SimCluster({ sim, plan, rules: standardMountRules, openTier: (...all) => tier.open(...all) });
  const engine = (): OpenEngine => cluster.servers.engine as OpenEngine;
  const pass = (seconds: number) => sim.run(sim.nowUs + seconds * 1e6);
  await cluster.start();
  await cluster.until(() => (engine() ? null : "no roster"));
  const [writer, reader] = await cluster.finish("mounts", Promise.all([cluster.mount(), cluster.mount()]));
  const directories = await cluster.finish("directories", makeDirectories(writer, 12, 12));
  const files = directories.map((directory) => ({ directory, name: "cold" as Name, sizeBytes: 20_000 }));
  await cluster.finish("tier", tier.set(cluster.servers, tierOptions));
  await cluster.finish("saves", Promise.all(files.map((file) => saveFile(writer, file))));
  vi.spyOn(DriveFill.prototype, "share", "get").mockReturnValue(0.9);
  const evictedBytes = (): number => tier.hostIn(cluster.servers)?.lead?.status.bucketOnlyBytes ?? 0;
  await cluster.until(() => (evictedBytes() >= files.length * 20_000 ? null : "some files are not evicted"));

  // The other two servers take its shards, and give some back when it returns.
  const number = engine().shards.team.others[0];
  const away = cluster.servers.list[number - 1];
  away.crash("kill");
  await pass(3);
  // A read can wait for a slow drive, or for buffers, before it asks for an evicted segment.
  const slow = Promise.withResolvers<void>();
  const store = Object.getPrototypeOf(engine().segments) as OpenEngine["segments"];
  const read = Reflect.get(store, "read");
  const reads = vi.spyOn(store, "read").mockImplementation(function (this: OpenEngine["segments"], ...all) {
    return slow.promise.then(() => read.apply(this, all));
  });
  const reading = Promise.all(files.map((file) => checkFile(reader, file)));
  await cluster.until(() => (reads.mock.calls.length >= files.length ? null : "some reads have not begun"));
  away.start();
  await cluster.until(() => (engine()?.shards.team.shardCountOf(number) === 2 ? null : "the shards have not moved"));
  await pass(1);

  const found: string[] = [];
  defects.onDefect = ({ message }) => void found.push(message);
  slow.resolve();
  await cluster.finish("reads", reading);
  await pass(1);
  expect(found).toEqual([]);
});
