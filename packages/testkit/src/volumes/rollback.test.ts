import { CfsError } from "@cfs/core";
import { MemoryStore } from "@cfs/object-store";
import { VolumeEvents } from "@cfs/volumes";
import { describe, expect, test, vi } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { clusterBed, fileBed, memoryBed, newDrive, s3Bed } from "./bed.ts";
import type { Bed } from "./bed.ts";

/** Each call of the result starts a process on what the one before has made durable. */
const stores = Object.entries<() => Promise<() => Promise<Bed>>>({
  async memory() {
    const bed = memoryBed();
    return async () => bed;
  },
  async file() {
    const io = await newDrive();
    return () => (io.crash(), fileBed(io));
  },
  async s3() {
    const [io, store] = [await newDrive(), new MemoryStore()];
    return () => (io.crash(), s3Bed(io, store));
  },
  async cluster() {
    const server = new MemoryServer({ placement: { shardCount: 4, isScattered: false } });
    return () => clusterBed(server);
  },
});

async function fill(bed: Bed, letter: string): Promise<void> {
  const opened = await bed.open("db");
  await opened.disk.write(0, Buffer.alloc(opened.sizeBytes, letter));
  await opened.close();
}

/** One letter for each block. */
async function letters(bed: Bed, name = "db"): Promise<string> {
  return String(await bed.content(name)).replaceAll(/(.)\1{4095}/gs, "$1");
}

/** db@old has "a". db, db@new and copy have "bb". */
async function withHistory<B extends Bed>(bed: B): Promise<B> {
  await bed.volumes.create("db", 4096);
  await fill(bed, "a");
  await bed.volumes.snapshot("db", "old");
  await bed.volumes.resize("db", 8192);
  await fill(bed, "b");
  await bed.volumes.snapshot("db", "new");
  await bed.volumes.clone("db", "copy");
  return bed;
}

describe.each(stores)("a rollback: %s", (_name, newStore) => {
  test("brings back content and size, and keeps snapshots and clones", async () => {
    const bed = await withHistory(await (await newStore())());
    const types: string[] = [];
    (await VolumeEvents.open(bed.volumes.catalog)).listeners.add(({ type }) => types.push(type));
    expect(await bed.volumes.rollback("db", "old")).toMatchObject({ sizeBytes: 4096, allocatedBytes: 4096, state: "available" });
    expect(types).toEqual(["rolled-back"]);
    await bed.volumes.resize("db", 8192);
    expect(await letters(bed)).toBe("a\0");
    await fill(bed, "c");
    expect([await letters(bed, "db@old"), await letters(bed, "copy")]).toEqual(["a", "bb"]);
    await bed.volumes.rollback("db", "new");
    await bed.volumes.delete("db@new");
    expect(await letters(bed)).toBe("bb");
  });

  test("that is killed behind any step leaves one content, and no image too many", async () => {
    const outcomes = [];
    for (let killAt = 1; killAt <= 6; killAt++) {
      const start = await newStore();
      const { backend, volumes } = await withHistory(await start());
      const images = [(await volumes.describe("db")).id];
      let steps = 0;
      for (const name of ["save", "createImage", "removeImage"] as const) {
        const call = backend[name].bind(backend) as (...args: unknown[]) => Promise<void>;
        backend[name] = async (...args: unknown[]) => {
          await call(...args);
          if (name === "createImage") images.push(String(args[0]));
          if (++steps === killAt) throw new Error("killed");
        };
      }
      await expect(volumes.rollback("db", "old")).rejects.toThrow("killed");
      const next = await start();
      outcomes.push(await letters(next));
      const { id } = await next.volumes.describe("db");
      for (const image of images) expect((await next.backend.allocatedBytes(image)) > 0).toBe(image === id);
      expect(await letters(next, "db@new")).toBe("bb");
    }
    expect(outcomes).toEqual(["bb", "bb", "a", "a", "a", "a"]);
  });
});

test("a volume that somebody uses is not rolled back", async () => {
  const bed = await withHistory(memoryBed());
  await expect(bed.volumes.rollback("db", "none")).rejects.toThrow("has no snapshot none");
  for (const name of ["db", "db/ro"]) {
    const opened = await bed.open(name);
    await expect(bed.volumes.rollback("db", "old")).rejects.toThrow("BUSY");
    await opened.close();
  }
  await bed.volumes.attach("db", "vm");
  await expect(bed.volumes.rollback("db", "old")).rejects.toThrow("is attached to vm");
  expect(await letters(bed)).toBe("bb");
});

test("at a full quota, a volume keeps the snapshot that it borrows from, and can be deleted", async () => {
  const bed = await withHistory(await clusterBed(new MemoryServer()));
  await bed.volumes.rollback("db", "old");
  vi.spyOn(bed.vfs, "copyRange").mockRejectedValue(new CfsError("QUOTA", "full"));
  await expect(bed.volumes.delete("db@old")).rejects.toThrow("db@old is unchanged");
  await bed.volumes.delete("db", true);
  expect(await letters(bed, "copy")).toBe("bb");
});
