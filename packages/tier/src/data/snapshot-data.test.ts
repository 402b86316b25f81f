/** Which data of snapshots leaves the drives, and what a set says when the bucket lacks it. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { KvState, live, MemoryKv } from "@cfs/namespace";
import type { KeySpace } from "@cfs/namespace";
import { expect, onTestFinished, test, vi } from "vitest";
import { blobKey } from "../bucket/blob.ts";
import type { ConsistentSet } from "../bucket/catalog.ts";
import { readChains } from "../bucket/stream.ts";
import { rankSegments } from "../earlier/walked-choice.ts";
import { newProgress } from "../job.ts";
import { findGaps } from "../recovery/gaps.ts";
import { filesWithGaps } from "../recovery/missing-files.ts";
import { LoadedSnapshots } from "../recovery/loaded-snapshots.ts";
import { nextSet } from "../recovery/set-keeper.ts";
import { SetLoader } from "../recovery/set-loader.ts";
import { setReads } from "../recovery/set-reads.ts";
import { Shipper } from "../recovery/shipper.ts";
import { memoryTier } from "../testing/memory-tier.ts";
import type { TierContext } from "../tier-context.ts";
import { Evictor } from "./evictor.ts";
import { storeAgain } from "./recall.ts";
import { ageOf, snapshotTimes } from "./segment-ages.ts";
import { SnapshotData } from "./snapshot-data.ts";
import { Uploader } from "./uploader.ts";

const dayMs = 86_400_000;
const sizeBytes = 100_000;
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const job = { progress: newProgress(), signal: new AbortController().signal };

async function snapshot({ engine }: EngineBed, name: string, root: InodeNumber = rootInode, path = "/"): Promise<number> {
  return (await engine.snapshots.create({ name: name as Name, isScheduled: false }, async () => ({ root, path }))).snapshot.cut;
}

/** They share one segment. */
async function files(bed: EngineBed, count: number, shard = 0): Promise<InodeNumber[]> {
  const inodes: InodeNumber[] = [];
  while (inodes.length < count) inodes.push(await bed.create(shard));
  await bed.write(...inodes.map((ino) => ({ ino, offsetBytes: 0, lengthBytes: sizeBytes })));
  return inodes;
}

async function file(bed: EngineBed, shard = 0): Promise<InodeNumber> {
  return (await files(bed, 1, shard))[0] as InodeNumber;
}

/** Its clock shows `clock.nowMs`, and never waits. No file is old by itself. */
async function tierAt(bed: EngineBed, clock: { nowMs: number }): Promise<TierContext> {
  const tier = await memoryTier(bed);
  tier.settings = { ...tier.settings, options: { ...tier.settings.options, ageMs: Number.MAX_SAFE_INTEGER } };
  vi.spyOn(tier, "nowMs", "get").mockImplementation(() => clock.nowMs);
  const after = tier.clock.after.bind(tier.clock);
  const wallTime = () => ({ sec: Math.floor(clock.nowMs / 1000), nsec: 0 });
  Object.defineProperty(tier, "clock", {
    value: { wallTime, monotonicMs: () => clock.nowMs, after: (_: number, go: () => void) => after(0, go) },
  });
  onTestFinished(() => void vi.restoreAllMocks());
  return tier;
}

async function placesOf(bed: EngineBed): Promise<string[]> {
  return (await bed.segments()).map(({ places, copy }) => (places.length === 0 ? "bucket" : copy === undefined ? "drives" : "both"));
}

async function ship(tier: TierContext, last?: ConsistentSet): Promise<[ConsistentSet, readonly KeySpace[]]> {
  const shipper = new Shipper(tier, new Uploader(tier));
  shipper.isSearchDue = true;
  await shipper.begin(last === undefined ? [] : await readChains(tier.bucket, last));
  await shipper.cut();
  const set = nextSet(last, [await shipper.ship(true, () => true)], 0);
  const order = { set, shardCount: tier.engine.shards.count, loadedCount: 0 };
  const loader = await SetLoader.open({ bucket: tier.bucket, kv: new MemoryKv(), job }, order);
  await loader.loadAll();
  return [set, loader.spaces];
}

test("a segment leaves when only old snapshots use it, and again after a reader has fetched it", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const clock = { nowMs: Date.now() };
  const tier = await tierAt(bed, clock);
  const evictor = new Evictor(tier, new Uploader(tier));
  const placesAt = async (nowMs: number): Promise<string[]> => {
    clock.nowMs = nowMs;
    await evictor.snapshots.pass();
    await evictor.round();
    return placesOf(bed);
  };
  const [gone, [mixed], inBoth, cloned] = [await file(bed), await files(bed, 2), await file(bed), await file(bed)];
  const old = await snapshot(bed, "old");
  for (const ino of [gone, mixed as InodeNumber, cloned]) await bed.punch(ino, 0, sizeBytes);
  await file(bed);
  const [{ timeMs } = expect.unreachable()] = await bed.engine.snapshots.list();
  await vi.waitUntil(() => Date.now() > timeMs + 1);
  await snapshot(bed, "young");
  await bed.punch(inBoth, 0, sizeBytes);
  expect(await placesAt(timeMs + 7 * dayMs - 1)).toEqual(["drives", "drives", "drives", "drives", "drives"]);

  // A clone comes between the search and the eviction.
  clock.nowMs++;
  await evictor.snapshots.pass();
  expect(evictor.snapshots.old).toHaveLength(2);
  const range = { sourceOffsetBytes: 0, targetOffsetBytes: 0, lengthBytes: 10 };
  await bed.run({ type: "copyRange", source: cloned, cut: old, target: await bed.create(), ...range, ...change });
  await evictor.round();
  const places = ["bucket", "both", "both", "both", "drives"];
  expect(await placesOf(bed)).toEqual(places);
  expect(await placesAt(clock.nowMs)).toEqual(places);
  const [segment = expect.unreachable()] = await bed.segments();
  expect(evictor.snapshots.share).toEqual({ totalBytes: segment.liveBytes, cutBytes: [[old, sizeBytes]] });

  const { uploadedBytes } = tier.bucket;
  const bytes = await tier.bucket.readSegment(segment, segment.copy ?? expect.unreachable());
  // The header of a fragment takes only a real cluster number.
  const clusterId = vi.spyOn(tier.host, "clusterId", "get").mockReturnValue("0".repeat(32));
  await storeAgain(tier, segment.id, bytes);
  clusterId.mockRestore();
  evictor.noteUse(segment.id);
  await bed.engine.snapshots.remove("young" as Name);
  expect((await placesAt(clock.nowMs + 3_599_999))[0]).toBe("both");
  expect((await placesAt(clock.nowMs + 1))[0]).toBe("bucket");
  expect(tier.bucket.uploadedBytes).toBe(uploadedBytes);
});

test("a pass with little memory finds all segments, and the age 0 finds none", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const tier = await tierAt(bed, { nowMs: Date.now() + 8 * dayMs });
  const inodes: InodeNumber[] = [];
  while (inodes.length < 9) inodes.push(await file(bed));
  const cut = await snapshot(bed, "old");
  for (const ino of inodes) await bed.punch(ino, 0, sizeBytes);
  const ids = (await bed.segments()).map(({ id }) => id);
  const { settings } = tier;
  const data = new SnapshotData(tier, 2);
  tier.settings = { ...settings, options: { ...settings.options, snapshotAgeMs: 0 } };
  await data.pass();
  expect(data.old).toEqual([]);
  tier.settings = settings;
  await new Uploader(tier).upload(ids, { check: () => undefined });
  const found = [];
  for (await data.pass(); data.old.length > 0; await data.pass()) {
    expect(data.old.length).toBeLessThanOrEqual(2);
    found.push(...data.old.map(({ id }) => id));
    const blobOf = (id: (typeof ids)[number]): string => bed.engine.shards.segment(id)?.copy?.blob ?? "";
    await tier.commit(data.old.splice(0).map(({ id }) => ({ kind: "evict", segment: id, blob: blobOf(id) })));
  }
  expect(found).toEqual(ids);
  expect(data.share.cutBytes).toEqual([[cut, 9 * sizeBytes]]);
});

test("a version is as old as its snapshot, whatever happens to its file", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const clock = { nowMs: 0 };
  const tier = await tierAt(bed, clock);
  const ino = await file(bed);
  await snapshot(bed, "a");
  await bed.punch(ino, 0, sizeBytes);
  clock.nowMs = ((await bed.engine.snapshots.list())[0]?.timeMs ?? 0) + dayMs;
  expect(await rankSegments(tier, new Map(), () => true)).toMatchObject([{ ageMs: dayMs }]);
  const [segment = expect.unreachable()] = await bed.segments();
  expect(await ageOf(bed.engine.shards.first.state, segment, 0, await snapshotTimes(tier))).toMatchObject({ ageMs: dayMs });
});

test("a set names the files of snapshots that lack data, and not their live files", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 3 });
  const tier = await memoryTier(bed);
  const [changed, same, outside] = [await file(bed, 1), await file(bed, 1), await file(bed, 2)];
  const homeOf = (ino: InodeNumber): InodeNumber => bed.engine.shards.ofInode(ino).state.inode(ino)?.home?.parent ?? rootInode;
  const nameOf = (ino: InodeNumber): Promise<Name | null> =>
    bed.engine.views.nameInHome(live, bed.engine.shards.ofInode(ino).state.inode(ino) ?? expect.unreachable());
  await snapshot(bed, "all");
  await snapshot(bed, "part", homeOf(changed), "/d1");
  const [changedName, sameName, outsideName] = await Promise.all([changed, same, outside].map(nameOf));
  await bed.punch(changed, 0, sizeBytes);
  await bed.run({ type: "unlink", parent: homeOf(outside), name: outsideName as Name, directory: false, ...change }, 2);
  const [, shards] = await ship(tier);
  const missing = async (): Promise<string[]> => {
    const found = await filesWithGaps(shards, await findGaps(tier.bucket, shards, true, job), job);
    return found.map(({ path, missingBytes, snapshot: name }) => `${path} ${missingBytes} ${name}`);
  };
  expect(await missing()).toEqual([]);
  for (const { copy } of await bed.segments()) await tier.bucket.store.delete(blobKey(copy?.blob ?? ""));
  expect(await missing()).toEqual([
    `/.snapshots/all/d2/${outsideName} ${sizeBytes} all`,
    `/d1/.snapshots/part/${changedName} ${sizeBytes} part`,
    `/d1/.snapshots/part/${sameName} ${sizeBytes} part`,
    `/d1/${sameName} ${sizeBytes} undefined`,
  ]);
  const few = await filesWithGaps(shards, await findGaps(tier.bucket, shards, false, job), job, 1);
  expect(few.at(-1)).toMatchObject({ path: "(more files)", missingBytes: 2 * sizeBytes });
  const loaded = new LoadedSnapshots(async (ino) => new KvState(shards[bed.engine.shards.ofInode(ino).id - 1] as KeySpace));
  expect((await loaded.showing(homeOf(changed))).map(({ name }) => name)).toEqual(["all", "part"]);
  expect((await loaded.showing(rootInode)).map(({ name }) => name)).toEqual(["all"]);
});

test("a set has the payloads that only versions use, with and without an earlier set", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const tier = await memoryTier(bed);
  const ino = await bed.create();
  const [first] = await ship(tier);
  // The packer does not hear of this entry, so its bytes stay in the log.
  const payload = Buffer.alloc(9_000, "old");
  const write = { type: "write", ino, offsetBytes: 0, lengthBytes: 9_000, setTimes: true, killSetId: false, spill: false } as const;
  const command = { ...write, source: { kind: "payload" }, ...change } as const;
  await bed.engine.shards.first.propose({ clientId: null, seq: 0, seqCount: 0, command, payload });
  bed.files.delete(ino);
  const cut = await snapshot(bed, "a");
  await bed.punch(ino, 0, 9_000);
  for (const last of [first, undefined]) {
    const [, [kv = expect.unreachable()]] = await ship(tier, last);
    const reads = setReads({ ...tier.host, kv, state: new KvState(kv), fetch: () => expect.unreachable() });
    const range = await reads.read(ino, 0, 9_000, cut);
    expect(Buffer.concat(range.parts).equals(payload)).toBe(true);
    range.release();
  }
});
