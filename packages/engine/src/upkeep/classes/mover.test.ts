/** Codes and classes on a real engine, judged by its segments and the content of all files. */
import { randomBytes } from "node:crypto";
import { CfsError, codeText, progressOf, rootInode, silentLogger } from "@cfs/core";
import type { InodeNumber, StorageSetting } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { RateLimit } from "../repair/rate-limit.ts";
import { EngineBed } from "../../testing/engine-bed.ts";
import { Goals } from "../../io/placement/goals.ts";
import { Mover } from "./mover.ts";
import { SegmentAges } from "../../io/placement/segment-ages.ts";

const [mib, hourSec] = [1 << 20, 3_600];
const soon = { timeout: 25_000, interval: 20 };
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
const [wide, safer, twoCopies] = [{ redundancy: { k: 8, m: 2 } }, { redundancy: { k: 8, m: 3 } }, { redundancy: { k: 1, m: 1 } }];

/** The test has the clock and the steps. Its time begins at the ctime of all files of the bed. */
async function start(driveCount: number, ssdCount = 0, hasFewSegments = false) {
  const bed = await EngineBed.start({ driveCount });
  const { engine, work } = bed;
  const { shards, segments: store } = engine;
  vi.spyOn(work.mover, "step").mockResolvedValue();
  work.deduper.quietMs = 0;
  for (const drive of engine.table.records)
    await bed.run({ type: "setDrive", drive: { ...drive, driveClass: drive.index < ssdCount ? "ssd" : "hdd" } });
  await engine.capacity.refresh();
  const clock = new ManualClock({ startMs: 1_000 });
  const [goals, rate] = [new Goals({ shards, store, clock }), new RateLimit(clock, () => Infinity)];
  const claims = { isTroubled: () => false, isStopped: () => false, hasOwnCodes: () => true, finder: { hasFewSegments } };
  const { compactor, references } = work;
  const newMover = () => new Mover({ shards, store, goals, compactor, references, rate, clock, logger: silentLogger, ...claims });
  const mover = newMover();
  const live = async () => (await bed.segments()).filter(({ liveBytes }) => liveBytes > 0);
  const codes = async () => [...new Set((await live()).map((one) => `${codeText(one)} ${store.planner.classOf(one)}`))].sort().join();
  const set = async (root: InodeNumber, setting: StorageSetting) => {
    await engine.storage.set(root, "/", setting);
    await engine.trees.whenCounted(root);
    return root;
  };
  const after = async (sec: number) => {
    clock.advance(sec * 1000);
    await mover.step();
    return codes();
  };
  const put = async (parent = rootInode, bytes = randomBytes(mib)) => {
    const ino = await bed.create(0, parent);
    for (let offsetBytes = 0; offsetBytes < bytes.length; offsetBytes += 2 * mib) {
      const part = bytes.subarray(offsetBytes, offsetBytes + 2 * mib);
      await bed.write({ ino, offsetBytes, lengthBytes: part.length, bytes: part });
    }
    return ino;
  };
  const directory = async (name: string, setting: StorageSetting) => set(await bed.makeDirectory(name), setting);
  const end = async () => {
    await using _ = bed;
    expect(await bed.check()).toEqual([]);
  };
  return { bed, engine, store, clock, newMover, mover, live, codes, set, after, put, directory, [Symbol.asyncDispose]: end };
}

test.each([
  [11, "8+2", 1.27],
  [20, "16+3", 1.21],
])("on %i drives, data that has rested gets %s with large fragments", async (driveCount, code, costMax) => {
  await using t = await start(driveCount, 0, driveCount === 11);
  await t.put(rootInode, randomBytes(16 * mib));
  expect(await t.after(hourSec - 10)).toBe("4+2 hdd");
  expect(t.mover.figures).toMatchObject({ waitingBytes: 16 * mib, dueBytes: 0 });
  expect(await t.after(10)).toBe(`${code} hdd`);
  const segments = await t.live();
  expect(Math.min(...segments.map(({ fragmentBytes }) => fragmentBytes))).toBeGreaterThanOrEqual(mib);
  expect(segments.reduce((sum, { k, m, fragmentBytes }) => sum + (k + m) * (fragmentBytes + 4096), 0)).toBeLessThan(costMax * 16 * mib);
  await t.after(hourSec);
  expect(t.mover.figures).toEqual({ waitingBytes: 0, dueBytes: 0, blockedBytes: 0, movedBytes: 16 * mib });
});

test("a re-encoding holds the mover back, unless it waits for the space that the mover would free", async () => {
  await using bed = await EngineBed.start({ driveCount: 11 });
  const { engine, work } = bed;
  const codes = async () => (await bed.segments()).flatMap((one) => (one.liveBytes > 0 ? codeText(one) : [])).join();
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: mib, bytes: randomBytes(mib) });
  vi.spyOn(work.healer, "progress", "get").mockReturnValue(progressOf(0, mib, 0));
  await engine.storage.set(rootInode, "/", wide);
  await expect.poll(() => work.mover.figures.dueBytes, soon).toBe(mib);
  await work.mover.step();
  expect(await codes()).toBe("4+2");
  vi.spyOn(work.compactor, "hasSpaceFor").mockReturnValue(false);
  await expect.poll(codes, soon).toBe("8+2");
});

test("a file system of an older release keeps 4+2 until somebody chooses", async () => {
  await using t = await start(11);
  delete t.engine.shards.map.isAuto;
  await t.put();
  expect(await t.after(100 * hourSec)).toBe("4+2 hdd");
  await t.set(rootInode, { redundancy: "auto" });
  expect(await t.after(0)).toBe("8+2 hdd");
  await t.set(rootInode, {});
  expect(await t.after(0)).toBe("4+2 hdd");
});

test("a segment of two directories is split, and the healer leaves both parts alone", async () => {
  await using t = await start(11);
  const inos = [await t.bed.create(0, await t.directory("a", wide)), await t.bed.create(0, await t.directory("b", twoCopies))];
  await t.bed.write(...inos.map((ino) => ({ ino, offsetBytes: 0, lengthBytes: 500_000 })));
  expect(await t.after(10)).toBe("8+2 hdd,copies:2 hdd");
  expect(await t.engine.overview.current()).toMatchObject({ moveBytes: 0, reencodeBytes: 0 });
});

test("new data has the parity of its setting before it has rested", async () => {
  await using t = await start(11);
  await t.put(await t.directory("a", safer), randomBytes(2 * mib));
  await t.put(await t.directory("b", { redundancy: { k: 1, m: 3 } }), randomBytes(2 * mib));
  expect(await t.after(0)).toBe("4+3 hdd,copies:4 hdd");
  expect(await t.after(10)).toBe("8+3 hdd,copies:4 hdd");
});

test("a write that overtakes the create of its file gets the most parity of all settings", async () => {
  await using t = await start(11);
  await t.directory("a", { redundancy: { k: 1, m: 3 } });
  const known = await t.bed.create();
  expect([known, known + 65_536].map((ino) => codeText(t.engine.goals.fresh([{ ino }])))).toEqual(["4+2", "4+3"]);
  t.bed.work.writer.expectFile(known + 65_536, rootInode);
  expect(codeText(t.engine.goals.fresh([{ ino: known + 65_536 }]))).toBe("4+2");
  t.bed.work.writer.expectFile(known + 2 * 65_536, known + 65_536);
  expect(codeText(t.engine.goals.fresh([{ ino: known + 2 * 65_536 }]))).toBe("4+2");
});

test.each(["clone", "link"])("a %s in a directory with less parity takes none away", async (how) => {
  await using t = await start(11);
  const [ino, scratch] = [await t.put(await t.directory("a", safer)), await t.directory("b", twoCopies)];
  if (how === "clone") await t.bed.copy(ino, 0, await t.bed.create(0, scratch), 0, mib);
  else await t.bed.run({ type: "link", ino, parent: scratch, name: "second", ...change });
  await expect.poll(() => t.after(10), soon).toBe("8+3 hdd");
  await expect.poll(() => t.after(3).then(() => t.mover.figures), soon).toMatchObject({ dueBytes: 0, movedBytes: mib });
  expect(await t.live()).toMatchObject([{ m: 3, liveBytes: mib }]);
});

test("dedupe, zstd and compaction of wide data never write less parity", async () => {
  await using t = await start(13);
  const bytes = Buffer.from(randomBytes(mib / 2).toString("hex"));
  const inos = [await t.put(rootInode, bytes), await t.put(rootInode, bytes)];
  expect(await t.after(hourSec)).toBe("9+3 hdd");
  const writes = vi.spyOn(t.store, "write");
  const storedBytes = async () => (await t.live()).reduce((sum, { segmentBytes }) => sum + segmentBytes, 0);
  await t.engine.reduction.set(rootInode, "/", { dedupe: true, compress: "zstd", afterSec: 0 });
  await expect.poll(storedBytes, soon).toBeLessThan(0.6 * mib);
  for (const ino of inos) await t.bed.punch(ino, 0, 0.75 * mib);
  await expect.poll(storedBytes, soon).toBeLessThan(0.2 * mib);
  expect(new Set(writes.mock.calls.map(([, { m }]) => m))).toEqual(new Set([3]));
  expect(await t.codes()).toBe("9+3 hdd");
});

test("a file leaves the SSDs when nobody has used it, and a read does not bring it back", async () => {
  await using t = await start(17, 6);
  const ino = await t.put(await t.directory("a", { placement: { driveClass: "ssd", old: { afterSec: 5 * hourSec, driveClass: "hdd" } } }));
  const inode = () => t.engine.shards.first.state.inode(ino);
  inode().atimeSec = 2 * hourSec;
  expect(await t.after(6 * hourSec)).toBe("4+2 ssd");
  expect(await t.after(hourSec)).toBe("8+2 hdd");
  inode().atimeSec = 7 * hourSec;
  await t.bed.create();
  expect(await t.after(100)).toBe("8+2 hdd");
});

test("what has spilled goes to its class when that has room", async () => {
  await using t = await start(12, 6);
  const isFull = vi.spyOn(t.engine.table, "isFull").mockImplementation((drive) => drive === 0);
  t.engine.table.plan();
  await t.put(await t.directory("a", { placement: { driveClass: "ssd" } }));
  expect(await t.after(10)).toBe("4+2 hdd");
  expect(t.mover.figures).toMatchObject({ blockedBytes: mib, movedBytes: 0 });
  isFull.mockRestore();
  t.engine.table.plan();
  expect(await t.after(10)).toBe("4+2 ssd");
});

test("a copy that lacks a fragment is freed, and the data stays where it was", async () => {
  await using t = await start(10);
  await t.put(await t.directory("a", wide));
  const free = vi.spyOn(t.store, "free");
  vi.spyOn(t.store.drive(3), "store").mockRejectedValueOnce(new CfsError("UNREACHABLE", "no answer"));
  await expect(t.after(10)).rejects.toThrow("fewer than 10 drives have taken a fragment of 8+2");
  expect([await t.codes(), free.mock.calls.length]).toEqual(["4+2 hdd", 10]);
  expect(await t.after(10)).toBe("8+2 hdd");
});

test("a drain narrows the code and keeps its parity, and the setting counts as unmet", async () => {
  await using t = await start(11);
  await t.put(await t.directory("a", safer));
  await t.after(10);
  await t.bed.run({ type: "setDrive", drive: { ...t.engine.table.records[9], state: "draining" } });
  await expect.poll(t.codes, soon).toBe("7+3 hdd");
  expect(await t.engine.storage.unmet(5)).toMatchObject([{ why: "8+3 needs 11 drives, and the cluster has 10" }]);
});

test("so does a lost drive", async () => {
  await using t = await start(11);
  await t.put(await t.directory("a", safer));
  await t.after(10);
  t.store.removeDrive(9);
  await expect.poll(t.codes, soon).toBe("7+3 hdd");
  expect(await t.engine.storage.unmet(5)).toMatchObject([{ why: "8+3 needs 11 drives, and only 10 work" }]);
});

test("the small segments of a trickle are joined", async () => {
  await using t = await start(11);
  for (let count = 0; count < 8; count++) await t.put(rootInode, randomBytes(20_000)).then(() => t.after(hourSec));
  expect(await t.live()).toHaveLength(8);
  await t.after(10);
  expect(await t.live()).toMatchObject([{ k: 8, liveBytes: 160_000 }]);
});

test("a new leader surveys only what has changed, and blocked data only in part", async () => {
  await using t = await start(12, 6);
  vi.spyOn(t.engine.table, "isFull").mockImplementation((drive) => drive === 0);
  t.engine.table.plan();
  const ino = await t.bed.create(0, await t.directory("a", { placement: { driveClass: "ssd" } }));
  const source = await t.put(rootInode, randomBytes(8192));
  const cloneTo = (gib: number) =>
    t.bed.run({
      type: "copyRange",
      source,
      sourceOffsetBytes: 0,
      target: ino,
      targetOffsetBytes: gib * 2 ** 30,
      lengthBytes: 8192,
      ...change,
    });
  for (let gib = 1; gib <= 20; gib++) await cloneTo(gib);
  await t.after(10);
  await cloneTo(21);
  const next = t.newMover();
  await next.step();
  expect(next.figures.blockedBytes).toBe(21 * 8192);
  expect(next.walk.doneCount).toBeLessThanOrEqual(3);
});

test.each(["is renamed", "has lost its entry"])("a file at rest that %s is found", async (how) => {
  await using t = await start(11);
  const directory = await t.directory("a", twoCopies);
  const ino = await t.put(rootInode, randomBytes(20_000));
  await t.after(hourSec).then(() => t.after(10));
  const { state } = t.engine.shards.first;
  expect(await state.rests.list(0, 2 ** 50, null, 1)).toEqual([]);
  if (how !== "is renamed") vi.spyOn(state.rests, "noteFile").mockReturnValue();
  const name = `f${Math.floor(ino / 65_536) + 1}`;
  await t.bed.run({ type: "rename", parent: rootInode, name, newParent: directory, newName: name, flags: 0, whiteout: 0, ...change });
  expect(await t.after(10)).toBe(how === "is renamed" ? "copies:2 hdd" : "8+2 hdd");
  await t.after(60);
  expect(await t.after(10)).toBe("copies:2 hdd");
});

test("marks date a segment never too early, and at most an eighth too late", () => {
  const ages = new SegmentAges();
  for (let sec = 1; sec <= 5_000; sec++) ages.note(sec + 1, sec);
  const errors = Array.from({ length: 4_999 }, (_, at) => (ages.writtenBySec(at + 1) - at - 1) / (4_999 - at));
  expect([Math.min(...errors), Math.max(...errors) <= 1 / 8]).toEqual([0, true]);
});
