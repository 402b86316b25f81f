/** The features keep their promises to mounts that work while no engine, or no tier, is open. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { Name } from "@cfs/core";
import { DriveFill } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import { noAmount } from "@cfs/namespace";
import { RateScheduler } from "@cfs/session/server";
import { afterEach, expect, test, vi } from "vitest";
import { hasEnded } from "../dark/dark-site.ts";
import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { checkFile, makeDirectories, saveFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { SimTier } from "./sim-tier.ts";

const rates = { uploadBytesPerSecond: 0, downloadBytesPerSecond: 0 };
const tierOptions = { mode: "cache", ageMs: 0, intervalMs: 300, retentionMs: 4_000, drillEveryMs: 0, ...rates } as const;

afterEach(() => void vi.restoreAllMocks());

async function start() {
  const sim = new Simulation({ seed: 1 });
  const tier = new SimTier(sim);
  const gates = { engine: Promise.resolve(), tier: Promise.resolve() };
  const shape = { serverCount: 3, placement: { shardCount: 3, isScattered: true }, sessionKeepMs: undefined, logFileBytes: 4 << 20 };
  const plan = { ...drawMountPlan(sim.random), ...shape };
  const cluster = new SimCluster({ sim, plan, rules: standardMountRules, openTier: (...all) => gates.tier.then(() => tier.open(...all)) });
  const engine = (): OpenEngine => cluster.servers.engine as OpenEngine;
  const served = () => cluster.until(() => (engine() ? null : "no roster"));
  await cluster.start();
  await served();
  const mounts = await cluster.finish("mounts", Promise.all([cluster.mount(), cluster.mount()]));
  const [directory] = await cluster.finish("directories", makeDirectories(mounts[0], 1));
  const { streams } = cluster.servers.list[engine().shards.team.self - 1]?.serving ?? expect.unreachable();
  const call = streams.call.bind(streams);
  streams.call = (...all) => (all[2] === "serve" ? gates.engine.then(() => call(...all)) : call(...all));
  const pass = (seconds: number) => sim.run(sim.nowUs + seconds * 1e6);
  /** Ends the roster. The next one stands still before this part, until the result is called. */
  const stopBefore = async (part: keyof typeof gates) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    gates[part] = promise;
    engine().shards.team.end();
    await pass(0.2);
    return () => (resolve(), served());
  };
  const file = (name: string, sizeBytes = 20_000) => ({ directory, name: name as Name, sizeBytes });
  return { cluster, tier, engine, mounts, pass, stopBefore, file, served };
}

test.each(["engine", "tier"] as const)("without the next %s, full drives wait for the bucket, and so do cold reads", async (part) => {
  const { cluster, tier, engine, mounts, pass, stopBefore, file } = await start();
  await cluster.finish("tier", tier.set(cluster.servers, tierOptions));
  await cluster.finish("save", saveFile(mounts[0], file("cold")));
  const share = vi.spyOn(DriveFill.prototype, "share", "get").mockReturnValue(0.9);
  await cluster.until(() => (tier.hostIn(cluster.servers)?.lead?.status.bucketOnlyBytes ? null : "nothing is evicted"));
  let goOn = await stopBefore(part);
  await cluster.finish("drives with space need no tier", saveFile(mounts[0], file("free")));
  const reading = checkFile(mounts[1], file("cold"));
  const hasRead = hasEnded(reading);
  await pass(4);
  expect(hasRead()).toBe(false);
  await goOn();
  await cluster.finish("read", reading);

  share.mockReturnValue(1);
  vi.spyOn(Object.getPrototypeOf(engine().capacity), "availableBytes", "get").mockReturnValue(0);
  const before = saveFile(mounts[0], file("before"));
  await pass(0.5);
  goOn = await stopBefore(part);
  const between = saveFile(mounts[0], file("between"));
  const hasSaved = hasEnded(Promise.race([before, between]));
  await pass(2);
  expect(hasSaved()).toBe(false);
  await goOn();
  share.mockReturnValue(0.96);
  await cluster.finish("saves", Promise.all([before, between]));
});

test("the journal takes a bounded amount without a packer, and the next one finds it", async () => {
  const { cluster, engine, mounts, pass, stopBefore, file } = await start();
  const free = vi.spyOn(Object.getPrototypeOf(engine().capacity), "availableBytes", "get").mockReturnValue(8 << 20);
  const goOn = await stopBefore("engine");
  let count = 0;
  const saving = (async () => {
    for (; count < 40; count++) await saveFile(mounts[0], file(`f${count}`, 32 << 10));
  })();
  await pass(8);
  expect(count).toBe(32);
  free.mockRestore();
  await goOn();
  await cluster.finish("saves", saving);
  await pass(1);
  await cluster.until(() => cluster.servers.unsettled);
});

test("what a mount holds of a quota is not given out again by the next roster or coordinator", async () => {
  const { cluster, engine, mounts, pass, stopBefore, served } = await start();
  const account = { kind: "user", id: 7 } as const;
  const limit = { hard: 1_000, soft: 0, overSinceSec: 0 };
  await cluster.finish(
    "quota",
    engine().quotas.set(account, "", () => ({ ...account, bytes: limit, inodes: limit, graceSec: 0 })),
  );
  const ask = async (at: number): Promise<number | undefined> => {
    const wish = { ...account, need: { bytes: 600, inodes: 0 }, pending: noAmount, left: noAmount, wantsMore: false };
    return (await cluster.finish("credit", engine().quotas.credit(mounts[at].session.clientId, [wish])))[0]?.credit.bytes;
  };
  expect([await ask(0), await ask(1)]).toEqual([600, 0]);
  await stopBefore("engine").then((goOn) => goOn());
  expect([await ask(1), await ask(0)]).toEqual([0, 600]);
  cluster.servers.list[engine().shards.team.self - 1].crash("kill");
  await served();
  expect(await ask(1)).toBe(0);
  await pass(3);
  expect(await ask(1)).toBe(600);
});

test("nodes drop the last rate rule if they have missed its end", async () => {
  const { cluster, engine, pass, stopBefore } = await start();
  const { team } = engine().shards;
  const rule = { key: "gone", bytesPerSecond: 1, operationsPerSecond: 0, weight: 0, latencyTargetMs: 0 };
  const sets = vi.spyOn(RateScheduler.prototype, "setRules");
  await cluster.finish("rule", team.callNode(team.others[0], "ratesSet", [[rule]]));
  await stopBefore("engine").then((goOn) => goOn());
  await pass(1);
  expect(sets.mock.contexts[0].isOn).toBe(false);
});

test("the engines of past rosters leave the memory", async () => {
  const { cluster, tier, mounts, pass, stopBefore, file } = await start();
  await cluster.finish("tier", tier.set(cluster.servers, tierOptions));
  const past: WeakRef<OpenEngine>[] = [];
  for (let round = 0; round < 6; round++) {
    past.push(...cluster.servers.list.map(({ service }) => new WeakRef(service.engine)));
    await stopBefore("engine").then((goOn) => goOn());
    await cluster.finish("save", saveFile(mounts[0], file(`f${round}`)));
  }
  await pass(5);
  await new Promise(setImmediate);
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  // A front keeps the parts with which it was built.
  expect(past.slice(3).filter((one) => one.deref() !== undefined).length).toBe(0);
});

test("the fragments of a lost drive that is back are checked, also if the roster ends meanwhile", async () => {
  const { cluster, engine, mounts, pass, file } = await start();
  await cluster.finish("save", saveFile(mounts[0], file("large", 1 << 20)));
  await pass(2);
  const engines = () => cluster.servers.list.flatMap(({ service }) => service?.engine ?? []);
  const checked = vi.spyOn(Object.getPrototypeOf(engine().segments) as OpenEngine["segments"], "checkHeader");
  for (const { others, segments } of engines())
    for (const index of segments.driveIndexes) others.onPresence?.({ index, presence: "here" } as never, "lost");
  for (const { shards } of engines()) shards.team.end();
  await pass(2);
  expect(new Set(checked.mock.calls.map(([, fragment]) => fragment))).toEqual(new Set([0, 1, 2]));
  checked.mockClear();
  engine().shards.team.end();
  await pass(2);
  expect(checked).not.toHaveBeenCalled();
});

test("the next engine looks for new drives, also if placement was planned since the map changed", async () => {
  const { cluster, engine } = await start();
  const { table, shards } = engine();
  // Each measurement would look for them too.
  vi.spyOn(table, "measure").mockResolvedValue(await cluster.finish("measure", table.measure()));
  const follow = vi.spyOn(table.others, "follow");
  table.plannedEpoch--;
  table.plan();
  shards.team.end();
  await cluster.until(() => ((engine()?.shards.team.epoch ?? 0) > shards.team.epoch ? null : "the next roster serves"));
  expect(engine().table).toBe(table);
  expect(follow).toHaveBeenCalled();
});
