/** What people are told of codes, classes and space, on a real engine. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Redundancy } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { lineOf } from "./reasons.ts";
import { storageReasons, storageReport } from "./storage-report.ts";

const mib = 1 << 20;

async function start(driveCount: number, ssdCount = 0) {
  const bed = await EngineBed.start({ driveCount });
  const { engine } = bed;
  vi.spyOn(bed.work.mover, "step").mockResolvedValue();
  for (const drive of engine.table.records)
    await bed.run({ type: "setDrive", drive: { ...drive, driveClass: drive.index < ssdCount ? "ssd" : "hdd" } });
  const lines = async () => {
    await engine.table.follow();
    await Promise.all([engine.overview.current(), engine.outlook.refresh()]);
    await engine.capacity.refresh();
    return storageReasons(engine).map((one) => `${one.level}: ${lineOf(one)}`);
  };
  const set = async (root: InodeNumber, redundancy: Redundancy) => {
    await engine.storage.set(root, "/a", { redundancy });
    await engine.trees.whenCounted(root);
    await lines();
    return root;
  };
  const put = async (parent = rootInode) => bed.write({ ino: await bed.create(0, parent), offsetBytes: 0, lengthBytes: 2 * mib });
  await lines();
  return { bed, engine, lines, set, put, [Symbol.asyncDispose]: () => bed[Symbol.asyncDispose]() };
}

test("seven drives keep their figures, also with two classes", async () => {
  await using t = await start(7, 1);
  expect([t.engine.cost.restingFactor, t.engine.cost.writeFactor, await t.lines()]).toEqual([1, 1, []]);
});

test.each([
  ["auto", 1.25, 1.5, 2],
  [{ k: 8, m: 3 }, 1.375, 1.75, 3],
  [{ k: 1, m: 1 }, 2, 1.5, 1],
])("with %j, people count %d for a byte, and mounts are admitted by %d", async (redundancy, restingCost, newCost, drives) => {
  await using t = await start(11);
  await t.set(rootInode, redundancy);
  const { cost, outlook, overview } = t.engine;
  const rawBytes = storageReport(t.engine).classes[0].freeBytes;
  expect(rawBytes / cost.availableBytes).toBeCloseTo(restingCost, 1.5);
  expect(rawBytes / (await t.bed.connect()).availableBytes).toBeCloseTo(newCost, 1.5);
  expect(outlook.toleranceOf(overview.census).drives).toBe(drives);
});

test("copies count as they fill the drives, and promise no more than the next write survives", async () => {
  await using t = await start(11);
  const directory = await t.set(await t.bed.makeDirectory("a"), { k: 1, m: 3 });
  expect(t.engine.cost.restingFactor).toBeCloseTo(1.2);
  await t.put(directory);
  expect(await t.lines()).toEqual([]);
  const { codes } = storageReport(t.engine);
  expect(codes).toMatchObject([{ code: "copies:4", driveClass: "hdd", storedBytes: 2 * mib, survives: { drives: 3 } }]);
  expect(codes[0].rawBytes).toBe(t.engine.overview.usage.fragmentBytes);
  expect(t.engine.cost.restingFactor).toBeLessThan(1.05);
  expect(t.engine.outlook.toleranceOf(t.engine.overview.census).drives).toBe(2);
});

test("an older file system hears what auto saves until somebody chooses, and an unmet choice warns", async () => {
  await using t = await start(11);
  delete t.engine.shards.map.isAuto;
  await t.put();
  expect((await t.lines()).join()).toMatch(/^note: 8\+2 would save 17 % .* 5\d\d KiB now; .*cfs policy set \/ redundancy=auto/);
  expect(t.engine.cost.restingFactor).toBe(1);
  await t.set(rootInode, { k: 8, m: 3 });
  expect(await t.lines()).toEqual([]);
  await t.bed.run({ type: "setDrive", drive: { ...t.engine.table.records[9], state: "draining" } });
  expect((await t.lines()).join()).toMatch(/^warning: the setting of \/a is not met: 8\+3 needs 11 drives, and the cluster has 10/);
});

test("a full class spills, and the mover tells its pace", async () => {
  await using t = await start(12, 6);
  vi.spyOn(t.engine.table, "isFull").mockImplementation((drive) => drive === 0);
  const progress = { doneBytes: mib, remainingBytes: 9 * mib, bytesPerSecond: mib };
  vi.spyOn(t.bed.work.mover, "progress", "get").mockReturnValue(progress);
  expect(await t.lines()).toEqual([
    expect.stringContaining("note: the class ssd is full, and its data spills to hdd"),
    "note: data moves to its code and class: 1.00 MiB of 10.0 MiB at 1.00 MiB/s, about 9 s left",
  ]);
  expect(storageReport(t.engine).classes).toMatchObject([
    { name: "ssd", totalBytes: 6 * 256 * mib, isSpilling: true },
    { isSpilling: false },
  ]);
});
