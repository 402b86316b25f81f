/** A new stream continues the last set, and a restore gets the records that the shards have. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { listDirectory, MemoryKv } from "@cfs/namespace";
import type { KvReader } from "@cfs/namespace";
import { expect, test } from "vitest";
import type { ConsistentSet } from "../bucket/catalog.ts";
import { readChains } from "../bucket/stream.ts";
import { Uploader } from "../data/uploader.ts";
import { newProgress } from "../job.ts";
import { encodeSettings } from "../settings.ts";
import { memoryTier } from "../testing/memory-tier.ts";
import type { TierContext } from "../tier-context.ts";
import { nextSet } from "./set-keeper.ts";
import { SetLoader } from "./set-loader.ts";
import { Shipper } from "./shipper.ts";

/** As the first set of an epoch. */
async function ship(tier: TierContext, last?: ConsistentSet): Promise<ConsistentSet> {
  const shipper = new Shipper(tier, new Uploader(tier));
  shipper.begin(last === undefined ? [] : await readChains(tier.bucket, last));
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
    shipper.begin([{ shard: 0, ...position, ranges: [{ stream: "old", begin: 0, end: 1 }] }]);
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
