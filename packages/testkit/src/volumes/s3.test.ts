import { randomBytes } from "node:crypto";
import { CfsError } from "@cfs/core";
import { MemoryStore } from "@cfs/object-store";
import type { ByteRange } from "@cfs/object-store";
import { expect, test, vi } from "vitest";
import { MiB, newDrive, readBytes, s3Bed } from "./bed.ts";

class WeakStore extends MemoryStore {
  isAway = false;

  override async get(key: string, range?: ByteRange): Promise<Uint8Array | null> {
    if (this.isAway) throw new CfsError("UNREACHABLE", "the store does not answer");
    return super.get(key, range);
  }

  async keys(prefix: string): Promise<string[]> {
    const keys: string[] = [];
    for await (const { key } of this.list(prefix)) keys.push(key);
    return keys;
  }
}

const data = randomBytes(8 * MiB);

async function uploaded() {
  const [io, store] = [await newDrive(), new WeakStore()];
  const bed = await s3Bed(io, store);
  const opened = await bed.newDisk("db", data.length);
  await opened.disk.write(0, data);
  await bed.chunks.upload();
  return { io, store, bed, opened, disk: opened.disk };
}

test("clones share objects, and the last delete frees them", async () => {
  const { store, bed, opened } = await uploaded();
  const count = async (): Promise<number> => bed.chunks.upload().then(async () => (await store.keys("volume-chunks/")).length);
  await bed.volumes.clone("db", "copy");
  expect(await count()).toBe(2);
  await opened.disk.write(0, Buffer.alloc(1));
  expect(await count()).toBe(3);
  await opened.close();
  await bed.volumes.delete("db");
  expect([await count(), data.equals(await bed.content("copy"))]).toEqual([2, true]);
  await bed.volumes.delete("copy");
  expect(await count()).toBe(0);
});

test("without the store, writes go on until the log is full, and all works again with it", async () => {
  const { store, bed, disk } = await uploaded();
  store.isAway = true;
  await disk.write(0, data.subarray(0, 4 * MiB));
  await disk.flush();
  await expect(disk.write(0, data)).rejects.toThrow("NO_SPACE: the log in /v is full: the store does not answer");
  await expect(readBytes(disk, 4 * MiB, 4096)).rejects.toThrow("UNREACHABLE");
  const waiting = bed.content("db");
  store.isAway = false;
  expect(data.equals(await waiting)).toBe(true);
  await disk.write(0, data);
});

test("a wrong or missing object is an error, and never zeros", async () => {
  const { io, store, disk } = await uploaded();
  const [first = "", second = ""] = (await store.keys("volume-chunks/")).sort();
  await store.put(first, (await store.get(second)) as Uint8Array);
  await store.delete(second);
  const errors = await Promise.all([0, 4 * MiB].map((at) => readBytes(disk, at, 4096).then(() => "read", String)));
  expect(errors.sort().join()).toMatch(/is damaged.*is missing/);
  await expect(s3Bed(io, new MemoryStore())).rejects.toThrow("has lost the object volume-owner");
  for (const key of await store.keys("volume-manifests/")) await store.delete(key);
  await expect(s3Bed(await newDrive(), store)).rejects.toThrow("has lost the manifest");
});

test.each(["missing", "damaged"])("uploads go on while an object is %s, and its blocks come back with it", async (how) => {
  const { store, bed, disk } = await uploaded();
  const keys = await store.keys("volume-chunks/");
  const objects = await Promise.all(keys.map(async (key) => [key, (await store.get(key)) as Uint8Array] as const));
  for (const [key, bytes] of objects) await (how === "missing" ? store.delete(key) : store.put(key, bytes.toReversed()));
  const model = Buffer.from(data);
  for (const at of [4096, 3 * MiB]) {
    await disk.write(at, model.subarray(at, at + 8192).fill(7));
    await disk.zero(at + 8192, model.subarray(at + 8192, at + 12288).fill(0).length);
    await bed.chunks.upload();
  }
  const second = await s3Bed(await newDrive(), store, { owner: "second", mayTakeOver: true });
  const { disk: later } = await second.open((await second.volumes.attach("db", "vm")).exportName);
  expect(await readBytes(later, 4096, 8192)).toEqual(Buffer.alloc(8192, 7));
  await expect(readBytes(later, 0, 8192)).rejects.toThrow(`is ${how}`);
  for (const [key, bytes] of objects) await store.put(key, bytes);
  await second.chunks.upload();
  expect(model.equals(await second.content("db"))).toBe(true);
  await later.write(0, model.subarray(0, 4096));
  await second.chunks.upload();
  expect([(await store.keys("volume-chunks/")).length, model.equals(await second.content("db"))]).toEqual([2, true]);
});

test("the bucket alone has the volumes, and the old directory changes nothing after a take-over", async () => {
  const { io, store, bed, disk } = await uploaded();
  await expect(s3Bed(await newDrive(), store, { owner: "second" })).rejects.toThrow("belong to first");
  await disk.write(0, Buffer.alloc(4 * MiB));
  // The take-over happens in the middle of an upload.
  const drive = await newDrive();
  const put = store.put.bind(store);
  store.put = async (key, bytes) => {
    store.put = put;
    await s3Bed(drive, store, { owner: "second", mayTakeOver: true });
    await put(key, bytes);
  };
  await expect(bed.chunks.upload()).rejects.toThrow("second has taken over");
  await expect(disk.flush()).rejects.toThrow("STALE_HANDLE");
  await expect(s3Bed(io, store, { mayTakeOver: true })).rejects.toThrow("STALE_HANDLE");
  expect(data.equals(await (await s3Bed(drive, store, { owner: "second" })).content("db"))).toBe(true);
});

test("a directory without its log, and two copies of a directory, are noticed", async () => {
  const { io, store, bed } = await uploaded();
  await s3Bed(io, store);
  await expect(bed.chunks.upload()).rejects.toThrow("a copy of first has taken over");
  await expect(s3Bed(await newDrive(), store)).rejects.toThrow("the log of first is missing");
});

test("an upload with a gap that arrives late does not turn data into zeros", async () => {
  const { store, bed, disk } = await uploaded();
  const model = Buffer.from(data);
  await disk.write(0, model.subarray(0, 4096).fill(7));
  const get = store.get.bind(store);
  const gets = vi.spyOn(store, "get").mockImplementation(async (key, range) => (key.startsWith("volume-chunks/") ? null : get(key, range)));
  const puts = vi.spyOn(store, "put").mockRejectedValue(new CfsError("UNREACHABLE", "the store does not answer"));
  await expect(bed.chunks.upload()).rejects.toThrow("UNREACHABLE");
  const late = [...puts.mock.calls];
  gets.mockRestore();
  puts.mockRestore();
  await bed.chunks.upload();
  for (const [key, bytes] of late) await store.put(key, bytes);
  expect(model.equals(await bed.content("db"))).toBe(true);
});

test("a take-over ends the export name of a guest, which would miss its last writes", async () => {
  const store = new MemoryStore();
  const bed = await s3Bed(await newDrive(), store);
  await bed.volumes.create("db", MiB);
  const { exportName } = await bed.volumes.attach("db", "vm");
  await bed.chunks.upload();
  const second = await s3Bed(await newDrive(), store, { owner: "second", mayTakeOver: true });
  await expect(second.open(exportName)).rejects.toThrow("was detached");
  await expect(second.open("db")).rejects.toThrow("stays closed");
  await second.open((await second.volumes.attach("db", "vm")).exportName);
});
