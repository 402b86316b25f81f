/** The features keep their promises to mounts that work between two rosters, or before the tier. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { Name } from "@cfs/core";
import { DriveFill } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import { noAmount } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import { RateScheduler } from "@cfs/session/server";
import { StreamWriter } from "@cfs/tier/bucket";
import { afterEach, expect, test, vi } from "vitest";
import { hasEnded } from "../dark/dark-site.ts";
import { Simulation } from "../engine/simulation.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { checkFile, makeDirectories, saveFile } from "../mount/saved-files.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { checkRecoveryPoint } from "./recovery-check.ts";
import { SimTier } from "./sim-tier.ts";

const rates = { uploadBytesPerSecond: 0, downloadBytesPerSecond: 0 };
const tierOptions = { mode: "cache", ageMs: 0, intervalMs: 300, retentionMs: 4_000, drillEveryMs: 0, ...rates } as const;

afterEach(() => void vi.restoreAllMocks());

async function start(shardCount = 3) {
  const sim = new Simulation({ seed: 1 });
  const tier = new SimTier(sim);
  const gates = { roster: Promise.resolve(), tier: Promise.resolve() };
  const shape = { serverCount: 3, placement: { shardCount, isScattered: true }, sessionKeepMs: undefined, logFileBytes: 4 << 20 };
  const plan = { ...drawMountPlan(sim.random), ...shape };
  const cluster = new SimCluster({
    sim,
    plan,
    rules: standardMountRules,
    openTier: (...all) => {
      const host = tier.open(...all);
      return { start: () => gates.tier.then(() => host.start()), close: () => host.close() };
    },
  });
  const engine = (): OpenEngine => cluster.servers.engine as OpenEngine;
  const served = () => cluster.until(() => (engine() ? null : "no roster"));
  await cluster.start();
  await served();
  const mounts = await cluster.finish("mounts", Promise.all([cluster.mount(), cluster.mount()]));
  const directories = await cluster.finish("directories", makeDirectories(mounts[0], shardCount > 3 ? 24 : 1));
  const [directory] = directories;
  const { streams } = cluster.servers.list[engine().shards.team.self - 1]?.serving ?? expect.unreachable();
  const call = streams.call.bind(streams);
  streams.call = (...all) => (all[2] === "serve" ? gates.roster.then(() => call(...all)) : call(...all));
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
  return { cluster, tier, engine, mounts, pass, stopBefore, file, served, gates, directories };
}

test.each(["roster", "tier"] as const)("without the next %s, full drives wait for the bucket, and cold reads go on", async (part) => {
  const { cluster, tier, engine, mounts, pass, stopBefore, file } = await start();
  await cluster.finish("tier", tier.set(cluster.servers, tierOptions));
  await cluster.finish("save", saveFile(mounts[0], file("cold")));
  const share = vi.spyOn(DriveFill.prototype, "share", "get").mockReturnValue(0.9);
  await cluster.until(() => (tier.hostIn(cluster.servers)?.lead?.status.bucketOnlyBytes ? null : "nothing is evicted"));
  let goOn = await stopBefore(part);
  await cluster.finish("drives with space need no tier", saveFile(mounts[0], file("free")));
  await cluster.finish("read", checkFile(mounts[1], file("cold")));
  await goOn();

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

test("the tier outlives a roster; a former coordinator opens it again, and its mounts wait for that", async () => {
  const { cluster, tier, engine, mounts, pass, stopBefore, file, served, gates, directories } = await start(6);
  const { shards } = engine();
  const directory = directories.find((ino) => shards.hasInode(ino) && shards.ofInode(ino).id > 1) ?? expect.unreachable();
  await cluster.finish("tier", tier.set(cluster.servers, tierOptions));
  await cluster.finish("save", saveFile(mounts[0], { ...file("cold"), directory }));
  const share = vi.spyOn(DriveFill.prototype, "share", "get").mockReturnValue(0.9);
  const lead = tier.hostIn(cluster.servers)?.lead ?? expect.unreachable();
  await stopBefore("roster").then((goOn) => goOn());
  await cluster.until(() => (lead.status.bucketOnlyBytes ? null : "nothing is evicted"));
  expect(lead.node.tier.isClosed).toBe(false);

  const { promise, resolve } = Promise.withResolvers<void>();
  gates.tier = promise;
  await cluster.finish("hand-over", cluster.servers.list[shards.team.self - 1].replicas.handOver(shards.team.others));
  await pass(0.5);
  share.mockReturnValue(0.96);
  const work = [checkFile(mounts[1], { ...file("cold"), directory }), saveFile(mounts[0], { ...file("new"), directory })];
  const hasAny = hasEnded(Promise.race(work));
  await pass(3);
  expect([lead.node.tier.isClosed, hasAny()]).toEqual([true, false]);
  resolve();
  await served();
  await cluster.finish("the read and the save", Promise.all(work));
});

test("a segment that comes from the bucket after its shard has left is not stored", async () => {
  const { cluster, tier, engine, mounts, pass, file, directories } = await start(6);
  const { servers } = cluster;
  const { shards } = engine();
  const leaving = servers.list[shards.team.others[0] - 1];
  const { shards: before } = leaving.service.engine;
  leaving.crash("kill");
  await cluster.until(() => (engine()?.shards.team.others.length === 1 ? null : "no fail-over"));
  const directory = directories.find((ino) => before.hasInode(ino) && engine().shards.hasInode(ino)) ?? expect.unreachable();
  await cluster.finish("tier", tier.set(servers, tierOptions));
  await cluster.finish("save", saveFile(mounts[0], { ...file("cold"), directory }));
  const share = vi.spyOn(DriveFill.prototype, "share", "get").mockReturnValue(0.9);
  const lead = tier.hostIn(servers)?.lead ?? expect.unreachable();
  await cluster.until(() => (lead.status.bucketOnlyBytes ? null : "nothing is evicted"));
  share.mockRestore();
  const { id } = (await cluster.finish("segment", engine().shards.segments().next())).value as Segment;

  const download = Promise.withResolvers<Uint8Array>();
  vi.spyOn(lead.node.tier.bucket, "readSegment").mockReturnValue(download.promise);
  const recalled = lead.node.cold.recall(id, 1);
  await pass(0.1);
  leaving.start();
  await cluster.until(() => (engine()?.shards.hasSegment(id) === false ? null : "the shard has not gone back"));
  download.resolve(new Uint8Array(0));
  await cluster.finish("recall", recalled);
  await cluster.finish("read", checkFile(mounts[1], { ...file("cold"), directory }));
});

test("recovery points come although each roster is shorter than the upload of a shard, and no move uploads one again", async () => {
  const { cluster, tier, engine, mounts, pass, file, served, directories } = await start(6);
  for (const directory of directories) await cluster.finish("save", saveFile(mounts[0], { ...file("small", 900), directory }));
  const wholeShards: number[] = [];
  const { beginShard } = StreamWriter.prototype;
  vi.spyOn(StreamWriter.prototype, "isFull", "get").mockReturnValue(true);
  vi.spyOn(StreamWriter.prototype, "beginShard").mockImplementation(function (this: StreamWriter, shard, isSnapshot) {
    beginShard.call(this, shard, isSnapshot);
    if (!isSnapshot) return;
    wholeShards.push(shard);
    for (const { service } of cluster.servers.list) service?.engine.shards.team.end();
  });
  const frozen = await cluster.finish("tier", tier.set(cluster.servers, tierOptions));
  const head = () => tier.hostIn(cluster.servers)?.lead?.sets.head;
  const nextSet = async (after = head()?.sets.at(-1)?.number ?? 0): Promise<void> => {
    await cluster.until(() => ((head()?.sets.at(-1)?.number ?? 0) > after ? null : "no recovery point comes"));
    await cluster.finish("check", checkRecoveryPoint(frozen(), head()!, head()!.sets.at(-1)!, []));
  };
  await nextSet(0);
  expect(wholeShards.toSorted((one, other) => one - other)).toEqual([0, 1, 2, 3, 4, 5]);

  // As after a copy of their replicas, the leaders do not know what has changed.
  await served();
  await pass(2);
  for (const { machine } of engine().shards.list) vi.spyOn(machine, "changedKeys").mockResolvedValue(null);
  const after = head()?.sets.at(-1)?.number;
  for (const directory of directories) await cluster.finish("save", saveFile(mounts[0], { ...file("later", 900), directory }));
  await pass(2);
  await nextSet(after);
  expect(wholeShards).toHaveLength(6);
});

test("a node that has missed the removal of the tier closes its own", async () => {
  const { cluster, tier, engine, pass, stopBefore } = await start();
  await cluster.finish("tier", tier.set(cluster.servers, tierOptions));
  await cluster.finish("removal", engine().shards.first.run({ type: "changeTier", changes: [{ kind: "settings", settings: null }] }));
  await stopBefore("roster").then((goOn) => goOn());
  await pass(2);
  const names = cluster.servers.list.flatMap(({ service }) => service.engine.workers.list.map(({ name }) => name));
  expect(names.filter((name) => name.startsWith("tier"))).toEqual([]);
});

test("the packer goes on between two rosters", async () => {
  const { cluster, mounts, pass, stopBefore, file } = await start();
  const { shards } = cluster.servers;
  await stopBefore("roster");
  await cluster.finish("save", saveFile(mounts[0], file("new")));
  const hasJournal = (): boolean => shards.some(({ state }) => state.usage().journalLiveBytes > 0);
  expect(hasJournal()).toBe(true);
  await pass(2);
  expect(hasJournal()).toBe(false);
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
  await stopBefore("roster").then((goOn) => goOn());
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
  await stopBefore("roster").then((goOn) => goOn());
  await pass(1);
  expect(sets.mock.contexts[0].isOn).toBe(false);
});

test("past rosters leave the memory", async () => {
  const { cluster, tier, mounts, pass, stopBefore, file } = await start();
  await cluster.finish("tier", tier.set(cluster.servers, tierOptions));
  const past: WeakRef<object>[] = [];
  for (let round = 0; round < 6; round++) {
    past.push(...cluster.servers.list.map(({ service }) => new WeakRef(service.engine.shards.team)));
    await stopBefore("roster").then((goOn) => goOn());
    await cluster.finish("save", saveFile(mounts[0], file(`f${round}`)));
  }
  await pass(5);
  await new Promise(setImmediate);
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  // An engine keeps the parts with which it was built.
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

test("the next roster looks for new drives, also if placement was planned since the map changed", async () => {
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
