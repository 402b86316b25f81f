/** Whose device it is, who gets a freed place, and what damage and failures cost. In memory. */
import { silentLogger, systemClock } from "@cfs/core";
import type { CfsError, ClusterId, NodeId } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { Drive } from "../device/drive.ts";
import { FaultyIo } from "../device/faulty-io.ts";
import { parseIdentity } from "../device/identity.ts";
import { blockBytes } from "../device/io.ts";
import type { Io } from "../device/io.ts";
import { MemoryIo } from "../device/memory-io.ts";
import { seededRandom } from "../device/seeded-random.ts";
import { probeBlock } from "./label-format.ts";
import { DeviceBed } from "./testing/device-bed.ts";
import { FileDevices } from "./testing/file-devices.ts";

const junk = Buffer.alloc(blockBytes, 0x5a);
const turn = (): Promise<void> => new Promise(setImmediate);

/** Container 1 has all blocks of the device, with the tag 1. */
async function filled(bed: DeviceBed) {
  const [file, count] = [await bed.open(1, true), bed.device.facts.totalBytes / blockBytes];
  await bed.write(file, 0, count, 1);
  await bed.io.syncData(file);
  return { file, count };
}

test.each(["read", "write"] as const)("a %s that hangs keeps its place from the next owner", async (operation) => {
  const [bed, gate] = [await DeviceBed.open(), Promise.withResolvers<void>()];
  const faulty = new FaultyIo({ io: bed.memory, clock: { after: (_ms, work) => (gate.promise.then(work, work), () => undefined) } });
  await bed.attach(faulty);
  const [next, { file }] = [await bed.open(2, true), await filled(bed)];
  faulty.setRules([{ on: operation, nth: 1, fail: "slow" }]);
  const late = operation === "read" ? bed.tags(file, 8, 8) : bed.write(file, 8, 8, 7).then(() => [1]);
  await bed.io.punch(file, 8 * blockBytes, 8 * blockBytes);
  await bed.io.syncData(file);
  let isStored = false;
  const storing = bed.write(next, 0, 8, 2).then(() => (isStored = true));
  await turn();
  expect(isStored).toBe(false);
  gate.resolve();
  await storing;
  expect([await late, await bed.tags(next, 0, 8), await bed.tags(file, 8, 8)]).toEqual([[1], [2], [0]]);
});

test("a free that is repeated, also after a start, does not reach the next owner", async () => {
  const bed = await DeviceBed.open();
  const [next, { file }] = [await bed.open(2, true), await filled(bed)];
  await bed.io.punch(file, 0, 70 * blockBytes);
  await bed.write(next, 0, 70, 2);
  await bed.io.punch(file, 0, 70 * blockBytes);
  await bed.reopen();
  await bed.io.punch(await bed.open(1), 0, 70 * blockBytes);
  expect([bed.device.facts.freeBytes, await bed.tags(await bed.open(2), 0, 70)]).toEqual([0, [2]]);
});

test("a device that is full to the last block starts, and frees each second block", async () => {
  const bed = await DeviceBed.open({ areaCount: 1, shareBlocks: 4000 });
  const file = await bed.open(1, true);
  const count = bed.device.facts.totalBytes / blockBytes;
  await bed.io.allocate(file, 0, count * blockBytes);
  await expect(bed.open(2, true)).rejects.toMatchObject({ code: "NO_SPACE" });
  bed.memory.crash();
  await bed.attach();
  const again = await bed.open(1);
  await Promise.all(Array.from({ length: count / 2 }, (_, at) => bed.io.punch(again, 2 * at * blockBytes, blockBytes)));
  await bed.reopen();
  const crumbs = await bed.open(2, true);
  await bed.io.allocate(crumbs, 0, (count / 2) * blockBytes);
  await bed.write(crumbs, 0, 1000, 2);
  await bed.reopen();
  expect([await bed.tags(await bed.open(2), 0, 1001), await bed.tags(await bed.open(1), 0, 1000)]).toEqual([[2, 0], [0]]);
});

test("a device that cannot make zeros gets them written", async () => {
  const bed = await DeviceBed.open();
  await bed.attach(new FaultyIo({ io: bed.memory }, [{ on: "punch", fail: "NOT_SUPPORTED" }]));
  const { file, count } = await filled(bed);
  await bed.io.truncate(file, 0);
  await bed.io.allocate(file, 0, count * blockBytes);
  expect([bed.device.facts.canZero, await bed.tags(file, 0, count)]).toEqual([false, [0]]);
});

test("each label and each copy of each table can be damaged, and is written again", async () => {
  const bed = await DeviceBed.open({ areaCount: 2, shareBlocks: 3000 });
  const file = await bed.open(1, true);
  await bed.io.allocate(file, 0, bed.device.facts.totalBytes);
  await bed.write(file, 0, 100, 1);
  // Tables of two blocks.
  await Promise.all(Array.from({ length: 2930 }, (_, at) => bed.io.punch(file, (100 + 2 * at) * blockBytes, blockBytes)));
  const { layout, name, device } = bed;
  const tables = [0, 1].flatMap((area) =>
    ([0, 1] as const).map((copy) => [layout.firstBlockOf(area, copy), layout.secondBlockOf(area, copy)]),
  );
  for (const block of [0, name.sizeBytes / blockBytes - 1, ...tables.flat()]) {
    await bed.reopen();
    const before = await bed.host.readBlock(name, block);
    await bed.host.overwrite(name.path, block * blockBytes, junk);
    await bed.reopen();
    expect([await bed.tags(await bed.open(1), 0, 100), bed.device.facts]).toEqual([[1], device.facts]);
    expect([block, (await bed.host.readBlock(name, block)).equals(before)]).toEqual([block, true]);
  }
});

test("an area that has lost both tables costs only its own blocks, and nothing is written to it", async () => {
  const [bed, error] = [await DeviceBed.open(), vi.fn<() => void>()];
  const [{ count }, { layout, name }] = [await filled(bed), bed];
  for (const copy of [0, 1] as const) await bed.host.overwrite(name.path, layout.firstBlockOf(1, copy) * blockBytes, junk);
  await bed.attach(bed.memory, { ...silentLogger, error });
  const file = await bed.open(1);
  expect((await bed.read(file, 0, count)).filter((tag) => tag === 1)).toHaveLength(3 * 64 * 8);
  await bed.io.truncate(file, 0);
  await bed.write(file, 0, 3 * 64, 2);
  expect([error.mock.calls.length, bed.device.facts]).toMatchObject([1, { freeBytes: 0, lostBytes: 64 * blockBytes }]);
  expect((await bed.host.readBlock(name, layout.runOf(1).block)).readUInt32LE(0)).toBe(1);
});

test("after a failed flush nothing changes any more, and the probe says so", async () => {
  const bed = await DeviceBed.open();
  const faulty = new FaultyIo({ io: bed.memory });
  await bed.attach(faulty);
  const { file } = await filled(bed);
  faulty.setRules([{ on: "syncData", nth: 1, fail: "IO" }]);
  await bed.io.punch(file, 0, blockBytes);
  await turn();
  for (const request of [() => bed.io.syncData(file), () => bed.write(file, 0, 1, 2), () => bed.device.probe()])
    await expect(request()).rejects.toMatchObject({ code: "IO" });
  await bed.reopen();
  expect(await bed.tags(await bed.open(1), 1, 10)).toEqual([1]);
});

test("a container never lands in the folder, also after its device was closed", async () => {
  const bed = await DeviceBed.open();
  await filled(bed);
  expect([await bed.io.list("/d/segments"), await bed.memory.list("/d/segments")]).toEqual([["c00000001.cfs"], []]);
  bed.device.close();
  await expect(bed.open(2, true)).rejects.toMatchObject({ code: "NO_DEVICE" });
});

test("a device is found under another name, but not beside a copy, and not with another's signature", async () => {
  const bed = await DeviceBed.open();
  const [{ host, name, memory }, refused] = [bed, (text: string) => ({ code: "NO_DEVICE", text: expect.stringContaining(text) as string })];
  await filled(bed);
  await memory.rename("/dev0", "/dev1");
  host.byPath.set("/dev1", host.byPath.get("/dev0")!);
  await host.formatted("/dev0", 4, 66);
  await bed.attach();
  expect([bed.device.facts.path, await bed.tags(await bed.open(1), 0, 9)]).toEqual(["/dev1", [1]]);

  const copy = await host.add("/dev2", name.sizeBytes);
  await host.overwrite("/dev2", 0, await host.readBlock({ path: "/dev1" }, 0));
  await expect(bed.attach()).rejects.toMatchObject(refused("/dev1 and /dev2 have the label"));
  copy.users.push("it is a part of mpatha");
  host.byPath.get("/dev1")!.signatures.push("a file system (ext4)");
  await host.overwrite("/dev1", 0, junk);
  await expect(bed.device.probe()).rejects.toMatchObject({ code: "CORRUPT" });
  await expect(bed.attach()).rejects.toMatchObject(refused("another program has put a file system (ext4) on it"));
  expect((await host.readBlock({ path: "/dev1" }, 0)).equals(junk)).toBe(true);
  host.byPath.delete("/dev1");
  await expect(bed.attach()).rejects.toMatchObject(refused("the device of /d is missing: /dev0 does not have its label"));
});

test("an old copy of a device is refused and stays as it is, until its mark is deleted", async () => {
  const bed = await DeviceBed.open();
  const probeOf = () => bed.host.readBlock({ path: "/dev0" }, probeBlock);
  await bed.device.probe();
  const old = await probeOf();
  await bed.device.probe();
  // A disk that loses the last probe in spite of its flush.
  await bed.host.overwrite("/dev0", probeBlock * blockBytes, old);
  await bed.reopen();
  await bed.device.probe();

  await bed.host.overwrite("/dev0", probeBlock * blockBytes, old);
  const refusal = (await bed.reopen().catch((reason: unknown) => reason)) as CfsError;
  expect(refusal).toMatchObject({ code: "NO_DEVICE", text: "/dev0 is an old copy of the device of /d" });
  expect(await probeOf()).toEqual(old);
  await bed.memory.unlink(/delete (\S+),/.exec(String(refusal.details["next"]))![1]!);
  await bed.reopen();

  // Damage is no age, and the count goes on after it.
  await bed.device.probe();
  await bed.host.overwrite("/dev0", probeBlock * blockBytes, Buffer.from(old).fill("1", 10, 11));
  await bed.reopen();
  await bed.device.probe();
  await bed.reopen();
  expect((await bed.memory.list("/d")).filter((name) => name.startsWith("device-probed"))).toHaveLength(1);
});

const owner = { clusterId: "ab".repeat(16) as ClusterId, nodeId: "cd".repeat(16) as NodeId };
const random = seededRandom(1);
const partsOf = (io: Io) => ({ io, clock: systemClock(), random, lock: () => ({ release: () => undefined }) });

test("a format that a power cut ends at any request can be repeated without --wipe, but not by another folder", async () => {
  for (let cut = 1, isDone = false; !isDone; cut++) {
    let left = Infinity;
    const schedule = (settle: () => void): void => queueMicrotask(() => (--left === 0 && memory.crash(), settle()));
    const memory: MemoryIo = new MemoryIo({ random: seededRandom(cut), schedule });
    const [host, wish] = [new FileDevices(memory), { path: "/dev0", wipe: false }];
    for (const path of ["/d", "/e"]) await memory.makeDirectory(path);
    await host.add("/dev0", 256 << 20);
    left = cut;
    await Drive.format(partsOf(host.filter()), "/d", owner, wish).catch(() => null);
    [isDone, left] = [left > 0, Infinity];
    const parts = partsOf(host.filter());
    const isMade = (await memory.list("/d")).includes("identity.json");
    using drive = await (isMade ? Drive.open(parts, "/d", owner) : Drive.format(parts, "/d", owner, wish));
    expect((await memory.list("/d")).filter((name) => name.startsWith("device-"))).toEqual([`device-${drive.driveId}-${256 << 20}`]);
    await expect(Drive.format(parts, "/e", owner, wish)).rejects.toThrow(/NOT_EMPTY: \/dev0 has the data of a drive of cfs/);
  }
});

test("an identity with a device has a format that earlier releases refuse, and cannot lose the device", () => {
  const device = { id: "12".repeat(16), path: "/dev/x", sizeBytes: 1 << 30 };
  const parse = (more: object) => parseIdentity(JSON.stringify({ ...owner, driveId: device.id, createdAt: "", ...more }), "identity.json");
  expect(parse({ format: 4, device })).toMatchObject({ device });
  for (const more of [{ format: 4 }, { format: 2, device }, { format: 5, device }, { format: 4, device: { ...device, id: "" } }])
    expect(() => parse(more)).toThrow(/CORRUPT/);
});
