/** The work on large, fragmented and many volumes stays small, and lets other clients go on. */
import { randomBytes } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { gunzipSync } from "node:zlib";
import { MemoryStore } from "@cfs/object-store";
import { openPlain } from "@cfs/storage";
import type { Disk, Extent } from "@cfs/volumes";
import { describe, expect, test, vi } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { clusterBed, fileBed, memoryBed, MiB, newDrive, readBytes, s3Bed } from "./bed.ts";
import type { Bed } from "./bed.ts";

const GiB = 2 ** 30;
const block = (value: number): Buffer => Buffer.alloc(4096, value);
const valuesAt = (disk: Disk, places: number[]): Promise<unknown[]> =>
  Promise.all(places.map(async (at) => (await readBytes(disk, at, 4096))[0]));

/** Every second block gets data. */
async function fragment(disk: Disk, lengthBytes: number): Promise<Buffer> {
  const model = Buffer.alloc(lengthBytes);
  for (let at = 4096; at < lengthBytes; at += 8192) await disk.write(at, model.subarray(at, at + 4096).fill(randomBytes(7)));
  return model;
}

describe("in a cluster", () => {
  const places = [0, 5 * GiB, 5 * GiB + 40 * MiB, 63 * GiB];
  async function sparse() {
    const server = new MemoryServer();
    const bed = await clusterBed(server);
    const { disk } = await bed.newDisk("db", 64 * GiB);
    for (const at of places) await disk.write(at, block(1));
    return { server, bed, disk };
  }

  test("a trim skips holes, also in a clone that borrows its data, and fails after a fence", async () => {
    const { bed, disk } = await sparse();
    await bed.volumes.clone("db", "copy");
    const copy = await bed.open("copy");
    vi.spyOn(bed.vfs, "removeXattr").mockRejectedValue(new Error("the clone stays incomplete"));
    const punches = vi.spyOn(bed.vfs, "allocate");
    await copy.disk.zero(4096, 62 * GiB);
    await disk.zero(0, 5 * GiB + MiB);
    expect(punches.mock.calls.length).toBeLessThan(10);
    expect([await valuesAt(copy.disk, places), await valuesAt(disk, places)]).toEqual([
      [1, 0, 0, 1],
      [0, 0, 1, 1],
    ]);
    vi.restoreAllMocks();
    await bed.volumes.detach("db", null, true);
    await expect(disk.zero(GiB, GiB)).rejects.toThrow("detached");
  });

  test("block status of a new snapshot passes a hole in one step", async () => {
    const { bed } = await sparse();
    await bed.volumes.snapshot("db", "s");
    vi.spyOn(bed.vfs, "copyRange").mockReturnValue(new Promise(() => {}));
    const { disk } = await bed.open("db@s");
    expect(await disk.extents(4096, 6 * GiB, 1)).toEqual([{ lengthBytes: 5 * GiB - 4096, isHole: true }]);
  });

  test("a copy gets only the pieces that have data", async () => {
    const { bed } = await sparse();
    const { image } = await bed.volumes.catalog.get("db");
    await bed.volumes.clone("db", "copy");
    const shares = vi.spyOn(bed.vfs, "copyRange");
    await bed.backend.removeImage(image);
    expect(shares).toHaveBeenCalledTimes(places.length);
    expect(await valuesAt((await bed.open("copy")).disk, places)).toEqual([1, 1, 1, 1]);
  });

  test("block status calls a fragmented range data", async () => {
    const { disk } = await (await clusterBed(new MemoryServer())).newDisk("db", 16 * MiB);
    await fragment(disk, MiB);
    const extents: Extent[] = await disk.extents(0, 16 * MiB, 100);
    expect(extents.map(({ isHole, lengthBytes }) => (isHole ? -lengthBytes : lengthBytes) / 4096)).toEqual([-1, 1024, -3071]);
  });
});

/** One block in each of 200 chunks, and 20 snapshots that differ in two chunks each. */
async function withSnapshots(bed: Bed, stepBytes: number): Promise<(later: Bed) => Promise<void>> {
  const { disk } = await bed.newDisk("db", 200 * stepBytes);
  const places = [...new Array(200).keys()].map((index) => index * stepBytes);
  const values = places.map(() => 1);
  for (const at of places) await disk.write(at, block(1));
  const models = new Map<string, number[]>();
  for (let round = 0; round < 20; round++) {
    await bed.volumes.snapshot("db", `s${round}`);
    if (round % 6 === 0) models.set(`db@s${round}`, [...values]);
    await disk.write(round * stepBytes, block((values[round] = 2)));
    await disk.zero((round + 30) * stepBytes, 4096);
    values[round + 30] = 0;
  }
  await disk.flush();
  return async (later) => {
    for (const [name, model] of models.set("db/ro", values))
      expect(await valuesAt((await later.open(name)).disk, places), name).toEqual(model);
  };
}

describe("in a file", () => {
  test("the log of the map does not grow with each snapshot that is made and deleted", async () => {
    const io = await newDrive();
    const bed = await fileBed(io);
    const check = await withSnapshots(bed, MiB);
    const renames = vi.spyOn(io, "rename");
    for (let round = 0; round < 100 && renames.mock.calls.length === 0; round++) {
      await bed.volumes.clone("db", "copy");
      await bed.volumes.delete("copy");
    }
    expect(renames).toHaveBeenCalled();
    expect((await io.open("/v/map", openPlain)).sizeBytes).toBeLessThan(60_000);
    io.crash();
    await check(await fileBed(io));
  });

  test("the first write to a fragmented chunk after a snapshot needs few transfers", async () => {
    const io = await newDrive();
    const bed = await fileBed(io);
    const { disk } = await bed.newDisk("db", MiB);
    const model = await fragment(disk, MiB);
    await bed.volumes.snapshot("db", "s");
    await disk.zero(4096, model.subarray(4096, 8192).fill(0).length);
    await bed.volumes.snapshot("db", "t");
    const writes = vi.spyOn(io, "write");
    await disk.write(40960, model.subarray(40960, 45056).fill(3));
    expect(writes.mock.calls.length).toBeLessThan(4);
    expect([model.equals(await bed.content("db")), (await bed.volumes.describe("db")).allocatedBytes]).toEqual([true, MiB / 2]);
  });

  test("a flush does not wait while a delete gives space back, but a write to a full disk does", async () => {
    const io = await newDrive(1, 20 * MiB);
    const bed = await fileBed(io);
    const [old, { disk }] = [await bed.newDisk("old", 3 * MiB), await bed.newDisk("db", 3 * MiB)];
    await old.disk.write(0, Buffer.alloc(3 * MiB, 1));
    await old.close();
    const [slow, punch] = [Promise.withResolvers<void>(), io.punch.bind(io)];
    io.punch = (...range) => slow.promise.then(() => punch(...range));
    await bed.volumes.delete("old");
    await disk.write(0, block(2));
    await disk.flush();
    const data = Buffer.alloc(3 * MiB, 3);
    const writing = disk.write(0, data);
    for (let turn = 0; turn < 100; turn++) await setImmediate();
    slow.resolve();
    await writing;
    await bed.backend.close();
    expect(data.equals(await (await fileBed(io)).content("db"))).toBe(true);
  });
});

describe("in S3", () => {
  async function keysOf(store: MemoryStore, prefix: string): Promise<string[]> {
    const keys: string[] = [];
    for await (const { key } of store.list(prefix)) keys.push(key);
    return keys;
  }

  test("a manifest has only the differences between snapshots", async () => {
    const store = new MemoryStore();
    const bed = await s3Bed(await newDrive(), store);
    const check = await withSnapshots(bed, 4 * MiB);
    await bed.chunks.upload();
    const [key = ""] = await keysOf(store, "volume-manifests/");
    const { maps } = JSON.parse(String(gunzipSync((await store.get(key)) ?? ""))) as { maps: object };
    expect(Object.values(maps).flat().length).toBeLessThan(400);
    await check(await s3Bed(await newDrive(), store, { owner: "second", mayTakeOver: true }));
  });

  test("the deletes of many objects pause for new changes, and end later", async () => {
    const store = new MemoryStore();
    const bed = await s3Bed(await newDrive(), store);
    const { disk } = await bed.newDisk("db", 2 * GiB);
    for (let index = 0; index < 400; index++) await disk.write(index * 4 * MiB, block(1));
    await bed.chunks.upload();
    await disk.zero(0, 2 * GiB);
    const remove = store.delete.bind(store);
    vi.spyOn(store, "delete").mockImplementationOnce(async (key) => Promise.resolve(disk.write(0, block(2))).then(() => remove(key)));
    await bed.chunks.upload();
    expect((await keysOf(store, "volume-chunks/")).length).toBeGreaterThan(100);
    await bed.chunks.upload();
    expect([(await keysOf(store, "volume-")).length, await valuesAt(disk, [0, 4 * MiB])]).toEqual([3, [2, 0]]);
  });

  test("during a long upload a writer goes on step by step, and another volume does not wait", async () => {
    const store = new MemoryStore();
    const bed = await s3Bed(await newDrive(), store);
    const [{ disk }, other] = [await bed.newDisk("db", GiB), await bed.newDisk("other", MiB)];
    const held: (() => void)[] = [];
    const put = store.put.bind(store);
    store.put = (...object) => new Promise<void>((resolve) => void held.push(resolve)).then(() => put(...object));
    let count = 0;
    const writing = (async () => {
      for (; count < 40; count++) await disk.write(count * 4 * MiB, Buffer.alloc(MiB / 4, 1));
    })();
    // The first log takes 16 writes, and half of the second one 8.
    await expect.poll(() => count, { interval: 5 }).toBe(24);
    await other.disk.write(0, block(1));
    for (const resolve of held.splice(0)) resolve();
    await expect.poll(() => count, { interval: 5 }).toBe(28);
    store.put = put;
    for (const resolve of held.splice(0)) resolve();
    await writing;
  });
});

test("a list of many volumes lets other work run", async () => {
  const { volumes } = memoryBed();
  for (let index = 0; index < 200; index++) await volumes.create(`v${index}`, MiB);
  const listing = volumes.list();
  expect(await Promise.race([listing, setImmediate("other work")])).toBe("other work");
  expect(await listing).toHaveLength(200);
});
