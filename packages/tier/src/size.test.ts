/**
 * The records, requests and bytes that the tier needs follow the change, and not what is stored.
 */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { checkState, holdingsKey, KvState } from "@cfs/namespace";
import type { KvReader } from "@cfs/namespace";
import { afterEach, expect, test, vi } from "vitest";
import { blobKey } from "./bucket/blob.ts";
import type { ConsistentSet } from "./bucket/catalog.ts";
import { readChains, StreamWriter } from "./bucket/stream.ts";
import { ListedChoice } from "./data/listed-choice.ts";
import { Uploader } from "./data/uploader.ts";
import { Collector } from "./garbage/collector.ts";
import { nextSet } from "./recovery/set-keeper.ts";
import { Shipper } from "./recovery/shipper.ts";
import { byRoot, fileBytes, SteppedTier } from "./testing/stepped-tier.ts";

const hourMs = 3_600_000;
afterEach(() => void vi.restoreAllMocks());

async function files(site: SteppedTier, count: number, parent?: InodeNumber): Promise<InodeNumber[]> {
  const made: InodeNumber[] = [];
  while (made.length < count) made.push(await site.file(parent));
  return made;
}

async function expectRestores(site: SteppedTier, set?: ConsistentSet): Promise<void> {
  const records = async (kv: KvReader): Promise<string[]> =>
    (await kv.scan({ begin: "D", end: "Q", limit: 10_000 })).map(({ key, value }) => key + Buffer.from(value).toString("hex"));
  const loaded = await site.load(set);
  expect(await Promise.all(loaded.map(records))).toEqual(
    await Promise.all(site.bed.engine.shards.list.map(({ machine }) => records(machine.space))),
  );
  expect(await checkState(loaded)).toEqual([]);
}

function wholeShards(): () => number[] {
  const begun = vi.spyOn(StreamWriter.prototype, "beginShard");
  return () => begun.mock.calls.splice(0).flatMap(([shard, isSnapshot]) => (isSnapshot ? shard : []));
}

async function costsWith(count: number): Promise<Record<string, number>> {
  await using site = await SteppedTier.start({ retentionMs: 1_000 });
  const { bed } = site;
  const pinned = await bed.makeDirectory("pinned");
  await site.setPolicy(pinned, "flash");
  const all = [...(await files(site, count / 2)), ...(await files(site, count / 2, pinned))];
  for (const ino of all) await site.blobOf(ino);
  await site.settle();
  await site.restart();
  const { tier, node, sets } = site;
  const start = await site.readsOf(() => site.settle());
  const status = await site.readsOf(() => node.callsOf(1).tierFigures({ isStoreUp: true, isUrgent: false, isWanted: true }));
  const write = await site.readsOf(() => site.file(pinned).then(() => site.settle()));
  const choice = new ListedChoice({ tier, uploader: new Uploader(tier), usedMs: new Map() }, 16);
  const rank = await site.readsOf(() => choice.rank());
  expect(choice.ranked).toHaveLength(16);
  const collector = new Collector(node, sets, 8);
  const hours = async (length: number, isRegular: boolean): Promise<void> => {
    for (let hour = 0; hour < length; hour++, site.nowMs += hourMs) while (await collector.round(isRegular));
  };
  await hours(count / 16, true);
  const idleHour = (await site.readsOf(() => hours(8, true))) / 8;
  const blobs = await Promise.all(all.map(async (ino) => blobKey(await site.blobOf(ino))));
  for (const ino of all.slice(0, 20)) await site.empty(ino);
  await sets.sync();
  const removal = await site.readsOf(() => hours(2, false));
  expect(await Promise.all(blobs.map((key) => tier.bucket.has(key)))).toEqual(blobs.map((_, at) => at >= 20));

  // One lost blob makes the patrol look at all slices at once.
  for (const key of blobs) await tier.bucket.store.delete(key);
  await hours(1, true);
  await sets.sync();
  for (const ino of all.slice(20)) expect(await tier.bucket.has(blobKey(site.segmentOf(ino).copy?.blob ?? "none"))).toBe(true);
  const { derived } = new KvState((await site.load())[0]!);
  expect([derived.isComplete, derived.sum(holdingsKey)]).toEqual([true, [0, 0, (count - 19) * fileBytes]]);
  await expectRestores(site);
  return { start, status, write, rank, idleHour, removal };
}

test("ten times the data needs no more records for a start, a status, a write, an eviction, an idle hour or a delete", async () => {
  const [small, large] = [await costsWith(64), await costsWith(640)];
  for (const [name, count] of Object.entries(small)) expect(large[name], name).toBeLessThanOrEqual(1.2 * count + 8);
});

test("a start reads neither young data nor versions again, and both leave when they are old", async () => {
  await using site = await SteppedTier.start({ mode: "tiered", ageMs: Date.now() + 100 * hourMs });
  const all = await files(site, 600);
  await site.bed.engine.snapshots.create({ name: "s" as Name, isScheduled: false }, async () => ({ root: rootInode, path: "/" }));
  for (const ino of all.slice(300)) await site.bed.punch(ino, 0, fileBytes);
  const settle = async (): Promise<void> => {
    for (let page = 0; page < 4; page++) await site.settle();
  };
  await settle();
  await site.restart();
  expect(await site.readsOf(settle)).toBeLessThan(30);
  site.nowMs += 200 * hourMs;
  await settle();
  expect(site.state.derived.sum(holdingsKey)).toEqual([0, 300 * fileBytes, 300 * fileBytes]);
  expect((await site.node.callsOf(1).tierSnapshotShare()).totalBytes).toBe(300 * fileBytes);
});

test("a small pool evicts all old data before data in use, and gets past pinned data", async () => {
  await using site = await SteppedTier.start();
  const { tier } = site;
  const all = await files(site, 120);
  for (const ino of all.slice(0, 40)) await site.setPolicy(ino, "flash");
  await site.settle();
  const ids = all.map((ino) => site.segmentOf(ino).id);
  const used = ids.filter((_, at) => at >= 40 && at % 8 === 0);
  const choice = new ListedChoice({ tier, uploader: new Uploader(tier), usedMs: new Map(used.map((id) => [id, site.nowMs])) }, 16);
  const order = [];
  for (await choice.rank(); !choice.isExhausted; await choice.rank()) {
    for (const { id } of choice.ranked.splice(-2)) {
      order.push(id);
      await tier.commit([{ kind: "evict", segment: id, blob: site.state.segment(id)?.copy?.blob ?? "" }]);
    }
  }
  expect([new Set(order), new Set(order.slice(-10))]).toEqual([new Set(ids.slice(40)), new Set(used)]);
});

test("no number of starts uploads a shard again, and a set keeps few streams", async () => {
  await using site = await SteppedTier.start({ retentionMs: 1_000 }, 2);
  let last = await site.bed.create();
  await site.sets.sync();
  const whole = wholeShards();
  for (let count = 0; count < 140; count++) {
    await site.restart();
    await site.bed.run({ type: "unlink", ...site.state.inode(last)!.home!, directory: false, ...byRoot });
    [last] = [await site.bed.create(), await site.bed.create(count % 2)];
    await site.sets.sync();
    await site.sets.foldIfDue();
    await new Collector(site.node, site.sets).round();
    expect(site.sets.head?.sets.at(-1)?.streams.length).toBeLessThanOrEqual(17);
  }
  expect(whole()).toEqual([]);
  await expectRestores(site);
});

test("a failed set keeps the shards that it has uploaded, unless the bucket has lost their chains", async () => {
  await using site = await SteppedTier.start({}, 4);
  const whole = wholeShards();
  const { bucket } = site.tier;
  const put = bucket.put.bind(bucket);
  let leftCount = 3;
  vi.spyOn(StreamWriter.prototype, "isFull", "get").mockReturnValue(true);
  vi.spyOn(bucket, "put").mockImplementation((key, bytes) =>
    key.startsWith("meta/") && leftCount-- === 0 ? Promise.reject(new CfsError("IO", "down")) : put(key, bytes),
  );
  await expect(site.sets.sync()).rejects.toThrow("down");
  await site.file();
  await site.sets.sync();
  expect(whole()).toEqual([0, 1, 2, 3, 2, 3]);
  await expectRestores(site);
  await site.sets.startAnew();
  await site.sets.sync();
  expect(whole()).toEqual([0, 1, 2, 3]);
});

test("snapshots are renewed shard by shard while sets go on", async () => {
  await using site = await SteppedTier.start({}, 3);
  await site.sets.sync();
  const whole = wholeShards();
  const outgrown = site.sets.head!.sets.at(-1)!;
  Object.assign(outgrown.streams[0]!, { sizeBytes: 2 ** 30 });
  await site.file();
  await site.sets.sync();
  let set: ConsistentSet = site.sets.head!.sets.at(-1)!;
  expect([whole(), set.streams.length, set.staleCount]).toEqual([[0, 1, 2], 1, undefined]);

  const shipper = new Shipper(site.tier, new Uploader(site.tier), 1);
  const staleStreams = set.streams.map(({ id }) => id);
  await shipper.begin(await readChains(site.tier.bucket, set));
  set = { ...set, staleCount: 1 };
  for (const shard of [0, 1, 2]) {
    await site.bed.create(1);
    await shipper.cut({ name: `${shard}`, staleStreams });
    set = nextSet(set, [await shipper.ship(true, () => true)], 0);
    expect([whole(), set.staleCount]).toEqual([[shard], shard < 2 ? 1 : undefined]);
    await expectRestores(site, set);
  }
  expect(set.streams).toMatchObject([set.snapshot]);
});
