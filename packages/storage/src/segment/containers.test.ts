import { silentLogger } from "@cfs/core";
import { beforeEach, expect, test, vi } from "vitest";
import { FaultyIo } from "../device/faulty-io.ts";
import { openPlain } from "../device/io.ts";
import { MemoryIo } from "../device/memory-io.ts";
import { seededRandom } from "../device/seeded-random.ts";
import { containerName } from "./container-files.ts";
import { Containers, containerBytes } from "./containers.ts";
import { LocalDrive } from "./local-drive.ts";
import { nativeCodec } from "./native-codec.ts";
import { NodeContainers } from "./node-containers.ts";
import { SegmentStore } from "./segment-store.ts";

const clusterId = "00112233445566778899aabbccddeeff";
const fragmentBytes = 512 << 10;

let io: FaultyIo;
let containers: Containers;

beforeEach(async () => {
  io = new FaultyIo({ io: new MemoryIo({ random: seededRandom(1) }) });
  await io.makeDirectory("/d");
  containers = await Containers.open(io, "/d");
});

test("a drive without room for a whole container gets a smaller one", async () => {
  io.setRules([{ on: "allocate", nth: 1, fail: "NO_SPACE" }]);
  const count = containerBytes / 2 / fragmentBytes;
  const places = [];
  for (let index = 0; index <= count; index++) places.push(await containers.allocate(fragmentBytes));
  expect(places.map(({ container }) => container)).toEqual([...Array.from({ length: count }, () => 1), 2]);
});

test("numbers go on behind a container with nine digits", async () => {
  await io.close(await io.open(`/d/segments/${containerName(1e8)}`, { ...openPlain, create: true }));
  expect((await (await Containers.open(io, "/d")).allocate(fragmentBytes)).container).toBe(1e8 + 1);
});

test("a full drive is told as full, is not counted as failed, and leaves no container behind", async () => {
  io.setRules([{ on: "allocate", fail: "NO_SPACE" }]);
  const store = new SegmentStore({ pool: io.pool, codec: nativeCodec, logger: silentLogger, clusterId });
  const failed: number[] = [];
  store.onDriveFailed = (drive) => failed.push(drive);
  store.addDrive(await LocalDrive.open(containers, { index: 0, node: 1, term: 1 }));
  await expect(store.write(7, { k: 1, m: 0 }, fragmentBytes, io.pool.take(fragmentBytes + 4096))).rejects.toThrow(
    /NO_SPACE: segment 7: 1 of 1 .*1 drives are full/,
  );
  expect(failed).toEqual([]);
  expect(await io.list("/d/segments")).not.toContain(containerName(1));
});

test("a full drive is asked for space before the fragment goes elsewhere", async () => {
  io.setRules([{ on: "allocate", fail: "NO_SPACE" }]);
  await containers.beginTerm(1);
  containers.onFull = async () => {
    io.setRules([]);
    return true;
  };
  expect(await containers.store(io.pool.takeZeroed(4096), 1)).toEqual({ container: 2, offsetBytes: 0 });
});

async function storeIn(term: number): Promise<number> {
  const fragment = io.pool.takeZeroed(4096);
  const { container } = await containers.store(fragment, term);
  io.pool.give(fragment);
  return container;
}

test.each([1, 256, 257])("after the loss of all %i containers, a free of a lost fragment spares the new ones", async (count) => {
  const lost = [];
  for (let term = 1; term <= count; term++) {
    await containers.beginTerm(term);
    lost.push(await storeIn(term));
  }
  await containers.close();
  for (const name of await io.list("/d/segments")) await io.unlink(`/d/segments/${name}`);
  containers = await Containers.open(io, "/d");
  await containers.beginTerm(count);
  const place = await containers.store(io.pool.take(4096).fill(7), count);
  for (const container of lost) await containers.free({ container, offsetBytes: 0 }, 4096, count);
  const read = io.pool.takeZeroed(4096);
  await containers.read(place, 0, read);
  expect(new Set(read)).toEqual(new Set([7]));
  expect(await io.list("/d")).toEqual([`containers-below-${place.container + 256}`, "segments"]);
});

test("a later term ends the earlier one, whose containers are old from then on", async () => {
  await containers.beginTerm(3);
  const place = { container: await storeIn(3), offsetBytes: 0 };
  expect(await containers.listOld()).toEqual([]);
  await containers.beginTerm(5);
  const ended = { code: "STALE_HANDLE", text: "term 3 has ended: /d/segments works for the serving node of term 5" };
  await expect(storeIn(3)).rejects.toMatchObject(ended);
  await expect(containers.free(place, 4096, 3)).rejects.toMatchObject(ended);
  await expect(containers.trim(place.container, 0, 3)).rejects.toMatchObject(ended);
  await expect(containers.beginTerm(3)).rejects.toMatchObject(ended);
  expect(await storeIn(5)).toBeGreaterThan(place.container);
  expect(await containers.listOld()).toEqual([place.container]);
  await expect(containers.trim(place.container + 1, 0, 5)).rejects.toMatchObject({ code: "INVALID" });
});

test("what is under way when a term begins has ended when it has begun", async () => {
  await containers.beginTerm(1);
  const steps: string[] = [];
  const storing = storeIn(1).then(() => steps.push("stored"));
  await containers.beginTerm(2).then(() => steps.push("begun"));
  await storing;
  expect(steps).toEqual(["stored", "begun"]);
});

test("a restart of the node in the middle of a term makes nothing of that term old", async () => {
  await containers.beginTerm(3);
  const old = await storeIn(3);
  await containers.beginTerm(4);
  const own = await storeIn(4);
  await containers.close();
  containers = await Containers.open(io, "/d");
  await expect(storeIn(3)).rejects.toMatchObject({ code: "STALE_HANDLE" });
  await containers.beginTerm(4);
  expect(await containers.listOld()).toEqual([old]);
  expect(await storeIn(4)).toBeGreaterThan(own);
});

test("numbers of containers that are gone are not used again in the same term, in which they would seem old", async () => {
  await containers.beginTerm(3);
  const old = await storeIn(3);
  await containers.beginTerm(4);
  await containers.trim(old, 0, 4);
  await containers.close();
  containers = await Containers.open(io, "/d");
  await storeIn(4);
  expect(await containers.listOld()).toEqual([]);
});

test("a torn record of the term leaves the one before", async () => {
  for (const term of [3, 4]) {
    await containers.beginTerm(term);
    await storeIn(term);
  }
  await containers.close();
  const file = await io.open("/d/segments/term", openPlain);
  // The second record lies behind the first.
  await io.write(file, [Buffer.alloc(7, 1)], 4096 + 3);
  await io.close(file);
  containers = await Containers.open(io, "/d");
  await expect(containers.beginTerm(2)).rejects.toMatchObject({ code: "STALE_HANDLE" });
  await containers.beginTerm(3);
});

test.each([[[1]], [[0, 1]]])("damage in the blocks %j of the term makes nothing of that term old", async (blocks) => {
  const restart = async (): Promise<void> => {
    await containers.close();
    containers = await Containers.open(io, "/d");
  };
  for (const term of [2, 4]) await containers.beginTerm(term);
  const own = await storeIn(4);
  const file = await io.open("/d/segments/term", openPlain);
  for (const block of blocks) await io.write(file, [Buffer.alloc(20)], block * 4096);
  await io.close(file);
  await restart();
  for (const term of [3, 4]) await containers.beginTerm(term);
  expect(await containers.listOld()).toEqual([]);
  await restart();
  await containers.beginTerm(5);
  expect(await containers.listOld()).toEqual([own]);
});

test("a drive with 20 TB of containers opens", async () => {
  const names = Array.from({ length: 300_000 }, (_, at) => containerName(at + 1));
  io.list = () => Promise.resolve(names);
  const large = await Containers.open(io, "/d");
  expect((await large.allocate(fragmentBytes)).container).toBe(300_001);
});

test("fragments that come together share a write and a sync, and its failure", async () => {
  await containers.beginTerm(1);
  const fragments = [1, 2, 3].map((number) => io.pool.take(number * 8192).fill(number));
  const storeAll = () => fragments.map((fragment) => containers.store(fragment, 1));
  await Promise.all(storeAll());
  io.setRules([{ on: "write", nth: 1, fail: "IO" }]);
  expect((await Promise.allSettled(storeAll())).map(({ status }) => status)).toEqual(["rejected", "rejected", "rejected"]);
  const syncs = vi.spyOn(io, "syncData");
  for (const [at, place] of (await Promise.all(storeAll())).entries()) {
    const target = io.pool.take((at + 1) * 8192);
    await containers.read(place, 0, target);
    expect(new Set(target)).toEqual(new Set([at + 1]));
  }
  expect(syncs).toHaveBeenCalledOnce();
});

test("the eight fragments of a batch of a mount share a write", async () => {
  await containers.beginTerm(1);
  const fragment = io.pool.take(fragmentBytes + 8192);
  await containers.store(fragment, 1);
  const writes = vi.spyOn(io, "write");
  await Promise.all(Array.from({ length: 8 }, () => containers.store(fragment, 1)));
  expect(writes).toHaveBeenCalledOnce();
});

test("a close waits for fragments that have no place yet", async () => {
  await containers.beginTerm(1);
  const stored = vi.fn<() => void>();
  const storing = [1, 2, 3].map(() => containers.store(io.pool.take(8192), 1).then(stored));
  await containers.close();
  expect(stored).toHaveBeenCalledTimes(3);
  await Promise.all(storing);
});

test("drives share the spare descriptors, and writes and reads close only the oldest containers", async () => {
  io.allocate = () => Promise.resolve();
  const node = new NodeContainers(io, 12);
  const drive = await node.open("d", "/d");
  const numbers = Array.from({ length: 64 }, (_, at) => at + 1);
  const closed = (): number[] => numbers.filter((number) => drive.openFile(number) === undefined);
  await drive.allocate(containerBytes);
  const closes = vi.spyOn(io, "close");
  for (const _ of numbers.slice(1)) await drive.allocate(containerBytes);
  expect(closed()).toEqual([1, 2, 3, 4]);
  await io.makeDirectory("/e");
  await node.open("e", "/e");
  io.read = (_file, target) => Promise.resolve(target.length);
  for (const container of [5, 1]) await drive.read({ container, offsetBytes: 0 }, 0, io.pool.take(4096));
  expect(closed()).toEqual([2, 3, 4, 6, 7, 8, 9, 10, 11, 12]);
  expect(closes).toHaveBeenCalledTimes(11);
});

test.each([
  [8 << 10, [1, 2, 1, 2], 126],
  [100, [1, 1, 1, 1], 2],
])("new and old data share a container only where space is short: %i MiB", async (freeMib, numbers, unusedMib) => {
  vi.spyOn(io, "freeBytes").mockResolvedValue(freeMib * 2 ** 20);
  await containers.beginTerm(1);
  const found = [];
  for (const isOld of [false, true, false, true]) found.push((await containers.store(io.pool.take(fragmentBytes), 1, isOld)).container);
  expect([found, containers.unusedBytes]).toEqual([numbers, unusedMib << 20]);
});

test.each([Number.NaN, -1])("a trim to %d bytes is a defect, and the container stays", async (usedBytes) => {
  const { container } = await containers.allocate(fragmentBytes);
  await containers.beginTerm(1);
  await expect(containers.trim(container, usedBytes, 1)).rejects.toThrow("a container is cut to a known length");
  expect(await containers.listOld()).toEqual([container]);
});
