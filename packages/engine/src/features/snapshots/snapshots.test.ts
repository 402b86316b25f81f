/** Snapshots on a real engine: they keep their bytes while the workers move and free data. */
import { randomBytes } from "node:crypto";
import { rootInode, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { changeSnapshotsIn, Snapshots } from "./snapshots.ts";

const mebi = 1 << 20;
const soon = { timeout: 25_000, interval: 50 };
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

async function snapshot(bed: EngineBed, name: string, root: InodeNumber = rootInode) {
  const made = await bed.engine.snapshots.create({ name: name as Name, isScheduled: false }, async () => ({ root, path: "/" }));
  return { ...made, cut: made.snapshot.cut };
}

async function read(bed: EngineBed, ino: InodeNumber, cut: number): Promise<Buffer> {
  const range = await bed.engine.reads.read(ino, 0, 2 * mebi, cut);
  const bytes = Buffer.concat(range.parts);
  range.release();
  return bytes;
}

async function remove(bed: EngineBed, ino: InodeNumber): Promise<void> {
  const inode = (await bed.engine.views.inode(live, ino)) ?? expect.unreachable();
  const name = (await bed.engine.views.nameInHome(live, inode)) ?? expect.unreachable();
  const parent = inode.home?.parent ?? rootInode;
  await bed.run({ type: "unlink", parent, name, directory: false, ...change }, parent % bed.engine.shards.count);
  bed.files.delete(ino);
}

const segmentIds = async (bed: EngineBed) => (await bed.segments()).map(({ id }) => id);

test("the compactor moves what only a snapshot has, and deleting the snapshot frees it", async () => {
  await using bed = await EngineBed.start();
  const [kept, filler] = [await bed.create(), await bed.create()];
  await bed.write({ ino: kept, offsetBytes: 0, lengthBytes: mebi / 4 }, { ino: filler, offsetBytes: 0, lengthBytes: mebi });
  const [old] = await segmentIds(bed);
  const bytes = Buffer.from(bed.files.get(kept) ?? []);
  await remove(bed, filler);
  const { cut } = await snapshot(bed, "a");
  await remove(bed, kept);
  await vi.waitFor(async () => expect(await segmentIds(bed)).not.toContain(old), soon);
  expect((await read(bed, kept, cut)).equals(bytes)).toBe(true);
  expect(bed.work.references.walks).toBe(0);
  expect(await bed.engine.heldSpace.everywhere(10_000)).toEqual({ totalBytes: mebi / 4, ownBytes: [[cut, mebi / 4]], isCurrent: true });
  expect(await bed.check()).toEqual([]);
  await bed.engine.snapshots.remove("a" as Name);
  await expect(read(bed, kept, cut)).rejects.toMatchObject({ code: "STALE_HANDLE" });
  await vi.waitFor(async () => expect(await segmentIds(bed)).toEqual([]), soon);
  expect(await bed.check()).toEqual([]);
});

test("what clones share counts once, and only where no live file uses it", async () => {
  await using bed = await EngineBed.start();
  const [first, second] = [await bed.create(), await bed.create()];
  await bed.write({ ino: first, offsetBytes: 0, lengthBytes: mebi });
  await bed.copy(first, 0, second, 0, mebi);
  const held = async (cut: number) => {
    const { totalBytes, ownBytes } = await bed.engine.heldSpace.everywhere(10_000);
    return [totalBytes, new Map(ownBytes).get(cut)];
  };
  const { cut } = await snapshot(bed, "a");
  await remove(bed, first);
  expect(await held(cut)).toEqual([0, 0]);
  await bed.punch(second, 0, 4096);
  expect(await held(cut)).toEqual([4096, 4096]);
  await snapshot(bed, "b");
  await remove(bed, second);
  expect(await held(cut)).toEqual([mebi, 4096]);
});

test("a segment stays for a snapshot although its counters say that nobody needs it", async () => {
  await using bed = await EngineBed.start();
  const ino = await bed.create();
  await bed.write({ ino, offsetBytes: 0, lengthBytes: mebi });
  await snapshot(bed, "a");
  await remove(bed, ino);
  const [segment = expect.unreachable()] = await bed.segments();
  const refs = segment.chunks.map((chunk, chunkIndex) => ({ chunkIndex, delta: -chunk.refs }));
  await bed.run({ type: "mend", items: [{ kind: "segment", segment: segment.id, refs }] });
  await vi.waitFor(() => expect([...bed.engine.shards.first.state.damage].join()).toContain("files use it"), soon);
  expect(await segmentIds(bed)).toEqual([segment.id]);
});

test("a snapshot has what a mount has not sent yet, and the packer takes it out of the log", async () => {
  await using bed = await EngineBed.start();
  const ino = await bed.create();
  const client = await bed.connect();
  const write = {
    type: "write",
    ino,
    offsetBytes: 0,
    lengthBytes: 9000,
    setTimes: true,
    killSetId: false,
    spill: false,
    ...change,
  } as const;
  const [first, second] = [randomBytes(9000), randomBytes(9000)];
  client.onFlush = async () => client.submit(1, { ...write, source: { kind: "payload" } }, [first], null);
  const { cut, unflushed } = await snapshot(bed, "a");
  expect(unflushed).toEqual([]);
  client.submit(2, { ...write, source: { kind: "payload" } }, [second], null);
  bed.files.set(ino, second);
  await vi.waitFor(() => expect([client.durableSeq, bed.engine.shards.usage().journalLiveBytes]).toEqual([2, 0]), soon);
  const view = client.viewAt(cut);
  expect(Buffer.concat((await view.read(ino, 0, mebi)).parts).equals(first)).toBe(true);
  expect((await view.fetchDirectory(rootInode, 0, 10, false)).entries.map(({ inode }) => inode?.sizeBytes)).toEqual([9000]);
  expect(await client.fetchSnapshots(rootInode)).toMatchObject([{ name: "a", cut }]);
  expect(await bed.check()).toEqual([]);
});

test("a snapshot of one directory holds no data of others, except through hard links", async () => {
  await using bed = await EngineBed.start({ shardCount: 3 });
  const [inside, outside, linked] = [await bed.create(1), await bed.create(2), await bed.create(2)];
  const homeOf = (ino: InodeNumber) => bed.engine.shards.ofInode(ino).state.inode(ino)?.home?.parent ?? expect.unreachable();
  const [directory, other] = [homeOf(inside), homeOf(outside)];
  for (const ino of [inside, outside, linked]) await bed.write({ ino, offsetBytes: 0, lengthBytes: mebi });
  await bed.run({ type: "link", ino: linked, parent: directory, name: "link" as Name, ...change }, 1);
  const before = new Map([...bed.files].map(([ino, bytes]) => [ino, Buffer.from(bytes)]));
  const { cut } = await snapshot(bed, "a", directory);
  expect([(await bed.engine.snapshots.showing(directory)).length, (await bed.engine.snapshots.showing(other)).length]).toEqual([1, 0]);
  await remove(bed, outside);
  for (const ino of [inside, linked]) await bed.punch(ino, 0, mebi);
  expect((await bed.engine.heldSpace.everywhere(10_000)).totalBytes).toBe(2 * mebi);
  await vi.waitFor(async () => expect(await segmentIds(bed)).toHaveLength(2), soon);
  for (const ino of [inside, linked]) expect((await read(bed, ino, cut)).equals(before.get(ino) ?? Buffer.alloc(0))).toBe(true);
  await expect(read(bed, outside, cut)).rejects.toThrow("not part of the snapshot");
  expect(await bed.check()).toEqual([]);
});

test("snapshots of other directories take no part in what the deletion of one frees", async () => {
  await using bed = await EngineBed.start();
  const [mine, other] = [await bed.makeDirectory("mine"), await bed.makeDirectory("other")];
  const ino = await bed.create(0, mine);
  await bed.write({ ino, offsetBytes: 0, lengthBytes: mebi });
  await snapshot(bed, "earlier", other);
  const { cut } = await snapshot(bed, "a", mine);
  await snapshot(bed, "later", other);
  await remove(bed, ino);
  expect(await bed.engine.heldSpace.everywhere(10_000)).toMatchObject({ totalBytes: mebi, ownBytes: [[cut, mebi]] });
  await bed.engine.snapshots.remove("a" as Name);
  await vi.waitFor(async () => expect(await segmentIds(bed)).toEqual([]), soon);
});

test("a cut without a name is dropped, and its number is not used again", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { shards, views, inspection, sessions } = bed.engine;
  const failing = bed.engine.snapshots.create({ name: "a" as Name, isScheduled: false }, () => Promise.reject(new Error("no such path")));
  await expect(failing).rejects.toThrow("no such path");
  await vi.waitFor(() => expect(shards.list.map(({ state }) => state.versions.isEmpty)).toEqual([true, true]), soon);
  expect((await snapshot(bed, "a")).cut).toBe(2);
  await expect(snapshot(bed, "a")).rejects.toMatchObject({ code: "EXISTS" });
  // As an epoch leaves it that ends in the middle of a cut.
  await changeSnapshotsIn(shards.first, { kind: "reserve", cut: 3 });
  await changeSnapshotsIn(shards.at(1), { kind: "keep", cut: 3 });
  await new Snapshots({ shards, views, inspection, sessions: () => sessions, clock: systemClock() }).dropVoidCuts();
  expect(shards.list.map(({ state }) => state.versions.cuts.kept)).toEqual([[2], [2]]);
});

test("callers share a flush of all mounts, but none that has begun", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const { snapshots, sessions } = bed.engine;
  const late: Promise<unknown>[] = [];
  const flush = vi.spyOn(sessions, "whileFlushed").mockImplementationOnce(async () => {
    late.push(snapshots.flushMounts(), snapshots.flushMounts());
    return [];
  });
  await Promise.all([snapshots.flushMounts(), snapshots.flushMounts()]);
  await Promise.all(late);
  expect(flush).toHaveBeenCalledTimes(2);
});
