/** A new stream continues the last set, and a restore gets the records that the shards have. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { KvState, leftPlaceRange, listDirectory, MemoryKv } from "@cfs/namespace";
import type { KvReader, TrustChange } from "@cfs/namespace";
import { stateSpace } from "@cfs/replication";
import { expect, test } from "vitest";
import type { ConsistentSet } from "../bucket/catalog.ts";
import { readChains } from "../bucket/stream.ts";
import { Uploader } from "../data/uploader.ts";
import { newProgress } from "../job.ts";
import { encodeSettings } from "../settings.ts";
import { memoryTier } from "../testing/memory-tier.ts";
import { SteppedTier } from "../testing/stepped-tier.ts";
import type { TierContext } from "../tier-context.ts";
import { nextSet } from "./set-keeper.ts";
import { SetLoader } from "./set-loader.ts";
import { Shipper } from "./shipper.ts";

/** As the first set of an epoch. */
async function ship(tier: TierContext, last?: ConsistentSet): Promise<ConsistentSet> {
  const shipper = new Shipper(tier, new Uploader(tier));
  await shipper.begin(last === undefined ? [] : await readChains(tier.bucket, last));
  await shipper.cut();
  return nextSet(last, [await shipper.ship(true, () => true)], 0);
}

async function records(kv: KvReader | undefined): Promise<string[]> {
  const all = (await kv?.scan({ begin: "", end: "Q", limit: 10_000 })) ?? [];
  return all.map(({ key, value }) => `${key} ${Buffer.from(value).toString("hex")}`);
}

test("an epoch uploads only changes, and a snapshot of each shard whose changes are not known", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const tier = await memoryTier(bed);
  const { first, list } = bed.engine.shards;
  const unlinkOne = async (): Promise<void> => {
    const name = (await listDirectory(first.state, rootInode, 0, 2)).find(({ kind }) => kind === "file")?.name as Name;
    await bed.run({
      type: "unlink",
      parent: rootInode,
      name,
      directory: false,
      caller: { uid: 0, gid: 0, groups: null },
      time: { sec: 1, nsec: 0 },
    });
  };
  const expectRestores = async (set: ConsistentSet): Promise<void> => {
    const job = { progress: newProgress(), signal: new AbortController().signal };
    const loader = await SetLoader.open({ bucket: tier.bucket, kv: new MemoryKv(), job }, { set, shardCount: 2, loadedCount: 0 });
    const live = await Promise.all(list.map(({ machine }) => records(machine.space)));
    await loader.loadShard(1);
    expect(await Promise.all(loader.spaces.map(records))).toEqual([[], live[1]]);
    await Promise.all([loader.loadAll(), loader.loadShard(0)]);
    expect(await Promise.all(loader.spaces.map(records))).toEqual(live);
  };
  for (let count = 0; count < 400; count++) await bed.create(count % 2);
  const snapshot = await ship(tier);
  await unlinkOne();
  await bed.create(1);
  const continued = await ship(tier, snapshot);
  expect(continued.streams.at(-1)?.sizeBytes).toBeLessThan(snapshot.snapshot.sizeBytes / 4);
  await expectRestores(continued);

  // Without a tier the node notes no changes.
  await bed.run({ type: "changeTier", changes: [{ kind: "settings", settings: null }] });
  await unlinkOne();
  first.machine.store();
  await bed.run({ type: "changeTier", changes: [{ kind: "settings", settings: encodeSettings(tier.settings) }] });
  await bed.create(1);
  const mixed = await ship(tier, continued);
  expect((await readChains(tier.bucket, mixed)).map(({ ranges }) => ranges.length)).toEqual([1, 3]);
  await expectRestores(mixed);
});

test("a chain with lost entries is not continued, also when the shard has passed its index", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const tier = await memoryTier(bed);
  const { machine, appliedIndex, term } = bed.engine.shards.first;
  const isContinued = async (position: { index: number; term: number }): Promise<boolean> => {
    const shipper = new Shipper(tier, new Uploader(tier));
    await shipper.begin([{ shard: 0, ...position, ranges: [{ stream: "old", begin: 0, end: 1 }] }]);
    await bed.create(0);
    await shipper.cut();
    return (await shipper.ship(true, () => true)).usedStreams.includes("old");
  };
  machine.store();
  const index = appliedIndex + 1;
  expect(await isContinued({ index, term })).toBe(false);
  expect(await isContinued({ index, term: term + 1 })).toBe(false);
  expect(await isContinued({ index, term: 0 })).toBe(false);
  expect(await isContinued({ index, term })).toBe(true);
});

test("a set has the tenants, principals, rates, quotas and other settings of directories, and no certificates", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const tier = await memoryTier(bed);
  const { trees, quotas } = bed.engine;
  const change = (one: TrustChange): Promise<unknown> => bed.run({ type: "changeTrust", nowSec: 1, change: one });
  const restored = async (set: ConsistentSet, kv = new MemoryKv()): Promise<KvState> => {
    const job = { progress: newProgress(), signal: new AbortController().signal };
    const loader = await SetLoader.open({ bucket: tier.bucket, kv, job }, { set, shardCount: 1, loadedCount: 0 });
    await loader.loadAll();
    return new KvState(loader.spaces[0] ?? expect.unreachable());
  };
  const [id, machine, limits] = ["a".repeat(32), "b".repeat(32), { bytesPerSec: 1 << 20, opsPerSec: 0, weight: 7, latencyMs: 0 }];
  const tenant = { id, name: "a", root: rootInode, path: "/", createdSec: 1, ...limits };
  const enrolment = { id: machine, name: "web", grants: [`tenant:${id}`], sinceSec: 1, untilSec: 9, revokedSec: null, keyring: "" };
  const limit = { hard: 1 << 30, soft: 0, overSinceSec: 0 };
  const quota = { kind: "directory", id: rootInode, bytes: limit, inodes: limit, graceSec: 1 } as const;
  const before = await ship(tier);
  await trees.make(rootInode, "/", "tenant");
  await quotas.set(quota, "/", () => quota);
  await change({ kind: "addTenant", tenant });
  await change({ kind: "enrol", tokenHash: null, enrolment: { ...enrolment, role: "client" } });
  for (const key of ["background", `client:${machine}`]) await change({ kind: "setRate", entry: { key, name: "", ...limits } });
  const rule = { pattern: "host/*@EXAMPLE.COM", grants: ["root"], isDenied: false };
  await change({ kind: "setPrincipal", rule });
  const top = { root: rootInode, path: "/" };
  const settings = {
    number: 1,
    defaults: [{ ...top, keepSec: 9, afterSec: 1 }],
    caches: [{ ...top, ttlSec: 9, sizeBytes: 0, isRestored: false }],
  };
  await bed.run({ type: "changeKeep", change: { kind: "settings", settings } });
  const set = await ship(tier, before);
  const kv = new MemoryKv();
  const state = await restored(set, kv);
  const { tenants, rates, enrolments } = state.trust();
  expect([[...tenants.values()], [...rates.keys()], enrolments.size]).toEqual([[tenant], ["background"], 0]);
  expect([...state.trust().principals.values()]).toEqual([rule]);
  expect(state.trees.get(rootInode)?.uses).toEqual(["quota", "tenant"]);
  expect(await state.quotas.list(null, 10)).toEqual([quota]);
  expect(state.keep.settings).toMatchObject({ defaults: settings.defaults, caches: [{ ...top, ttlSec: 9 }] });

  // A restore that goes on after an interruption keeps the machines that it has enrolled.
  state.setTrust({ ...state.trust(), enrolments: new Map([[machine, { ...enrolment, role: "node" }]]) });
  stateSpace(kv, 1, 0).write(state.encodeDirty());
  expect((await restored(set, kv)).trust().enrolments.size).toBe(1);

  await change({ kind: "dropTenant", id });
  await change({ kind: "setRate", entry: { key: "background", name: "", ...limits, bytesPerSec: 0, weight: 0 } });
  expect((await restored(await ship(tier, set))).trust().tenants.size).toBe(0);
});

test("a restore has no places to free, because its drives are others", async () => {
  await using site = await SteppedTier.start();
  site.state.references.leave(site.segmentOf(await site.file()), [{ drive: 7, container: 1, offsetBytes: 0 }]);
  await site.file();
  await site.sets.sync();
  expect(await (await site.load())[0].scan({ ...leftPlaceRange, limit: 1 })).toEqual([]);
});
