import { randomBytes } from "node:crypto";
import { MemoryStore } from "@cfs/object-store";
import { seededRandom } from "@cfs/storage";
import { describe, expect, test } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { below, clusterBed, fileBed, memoryBed, MiB, newDrive, readBytes, s3Bed } from "./bed.ts";
import type { Bed } from "./bed.ts";

const beds = Object.entries<() => Promise<Bed>>({
  memory: async () => memoryBed(),
  file: async () => fileBed(await newDrive()),
  s3: async () => s3Bed(await newDrive(), new MemoryStore()),
  cluster: () => clusterBed(new MemoryServer()),
  "cluster with 8 shards": () => clusterBed(new MemoryServer({ placement: { shardCount: 8, isScattered: false } })),
});
const block = (value: number): Buffer => Buffer.alloc(4096, value);

describe.each(beds)("the data of volumes: %s", (_name, make) => {
  test("a volume is thin, and a trim frees its blocks", async () => {
    const bed = await make();
    const { disk } = await bed.newDisk("db", 2 ** 46);
    const far = 2 ** 46 - MiB;
    await disk.write(far + 4096, Buffer.alloc(3 * 4096, 1));
    await disk.zero(far + 8192, 4096);
    await bed.volumes.clone("db", "copy");
    for (const one of [disk, (await bed.open("copy")).disk]) {
      const extents = await one.extents(far, MiB, 100);
      expect(extents.map(({ isHole, lengthBytes }) => (isHole ? -lengthBytes : lengthBytes) / 4096)).toEqual([-1, 1, -1, 1, -252]);
      expect((await readBytes(one, far, 5 * 4096)).equals(Buffer.concat([0, 1, 0, 1, 0].map(block)))).toBe(true);
    }
    expect((await bed.volumes.list()).map(({ allocatedBytes }) => allocatedBytes)).toEqual([8192, 8192]);
  });

  test("random changes, snapshots, clones and deletes agree with a model", async () => {
    const bed = await make();
    const random = seededRandom(7);
    const sizeBytes = 6 * MiB;
    const live = [{ name: "v", opened: await bed.newDisk("v", sizeBytes), model: Buffer.alloc(sizeBytes), old: Buffer.alloc(0) }];
    for (let step = 0; step < 400; step++) {
      const one = live[below(random, live.length)] as (typeof live)[number];
      const unit = random.next() < 0.3 ? 1 : 4096;
      const at = unit * below(random, (sizeBytes / unit) * random.next() ** 2);
      const length = Math.min(sizeBytes - at, unit * (1 + below(random, ((2 * MiB) / unit) * random.next() ** 6)));
      const range = one.model.subarray(at, at + length);
      if (step % 40 === 5 && one.old.length === 0) {
        await bed.volumes.snapshot(one.name, "s");
        one.old = Buffer.from(one.model);
      } else if (step % 40 === 25) {
        const [source, model] = one.old.length > 0 ? [`${one.name}@s`, one.old] : [one.name, one.model];
        const { name } = await bed.volumes.clone(source, `v${step}`);
        live.push({ name, opened: await bed.open(name), model: Buffer.from(model), old: Buffer.alloc(0) });
        if (live.length < 4) continue;
        await live.splice(live.indexOf(one), 1)[0]?.opened.close();
        await bed.volumes.delete(one.name, true);
      } else if (random.next() < 0.5) await one.opened.disk.write(at, range.fill(randomBytes(4099)));
      else if (random.next() < 0.4) await one.opened.disk.zero(at, range.fill(0).length);
      else expect((await readBytes(one.opened.disk, at, length)).equals(range), `step ${step}`).toBe(true);
    }
    for (const { name, model } of live) expect((await bed.content(name)).equals(model), name).toBe(true);
  });

  test("writes to parts of shared blocks can run at the same time", async () => {
    const bed = await make();
    const { disk } = await bed.newDisk("db", 65536);
    const [old, now] = [randomBytes(65536), randomBytes(65536)];
    await disk.write(0, old);
    await bed.volumes.snapshot("db", "s");
    const writes = [];
    for (let at = 0, length = 0; at < now.length; at += length) {
      length = at < 32768 ? 4096 : 512;
      writes.push(Promise.resolve(disk.write(at, now.subarray(at, at + length))));
    }
    await Promise.all(writes);
    expect([old.equals(await bed.content("db@s")), now.equals(await bed.content("db"))]).toEqual([true, true]);
  });

  test("a volume grows while it is open, and its snapshot does not", async () => {
    const bed = await make();
    const opened = await bed.newDisk("db", 4096);
    await opened.disk.write(0, block(1));
    await bed.volumes.snapshot("db", "s");
    await bed.volumes.resize("db", 8192);
    expect(opened.sizeBytes).toBe(8192);
    expect([await bed.content("db"), await bed.content("db@s")]).toEqual([Buffer.concat([block(1), block(0)]), block(1)]);
    await expect(opened.resize(4096)).rejects.toThrow("cannot shrink");
  });
});

describe.each(beds)("the rules of volumes: %s", (_name, make) => {
  test("after a forced detach the old writer changes nothing, and cannot come back", async () => {
    const bed = await make();
    await bed.volumes.create("db", 4096);
    const { exportName } = await bed.volumes.attach("db", "old");
    const old = await bed.open(exportName);
    await old.disk.write(0, block(1));
    await expect(bed.volumes.attach("db", "new")).rejects.toThrow("BUSY: volume db is attached to old");
    await expect(bed.open("db")).rejects.toThrow("BUSY");
    await expect(bed.volumes.detach("db", null)).rejects.toThrow("old is still connected");
    await expect(bed.volumes.detach("db", "new", true)).rejects.toThrow("BUSY");
    await expect(bed.volumes.delete("db")).rejects.toThrow("BUSY");
    expect(await bed.volumes.detach("db", null, true)).toMatchObject({ state: "available", epoch: 1 });
    for (const change of [
      () => old.disk.write(0, block(2)),
      () => old.disk.zero(0, 4096),
      () => old.resize(MiB),
      () => bed.open(exportName),
    ])
      await expect(async () => change()).rejects.toThrow("STALE_HANDLE");
    expect(await bed.content("db")).toEqual(block(1));
    await bed.volumes.delete("db");
    await bed.volumes.create("db", 4096);
    await bed.volumes.attach("db", "old");
    await expect(bed.open(exportName)).rejects.toThrow("STALE_HANDLE");
  });

  test("the plain name has one connection, and closes after a forced detach", async () => {
    const bed = await make();
    const first = await bed.newDisk("db", 4096);
    await expect(bed.open("db")).rejects.toThrow("attached to tester");
    await first.close();
    expect(await bed.volumes.describe("db")).toMatchObject({ state: "available" });
    await bed.open("db");
    await bed.volumes.detach("db", null, true);
    await expect(bed.open("db")).rejects.toThrow("this name stays closed");
  });

  test("many readers keep a writer out, and what they read stays", async () => {
    const bed = await make();
    const { volumes } = bed;
    await volumes.create("db", 4096);
    await volumes.snapshot("db", "s");
    for (const client of ["a", "b"]) await volumes.attach("db", client, { isReadOnly: true });
    await expect(volumes.attach("db", "c")).rejects.toThrow("attached read-only to a, b");
    for (const name of ["db", "db/ro", "db@s"]) expect((await bed.open(name)).isReadOnly).toBe(true);
    await expect(volumes.delete("db@s")).rejects.toThrow("a client reads db@s");
    expect([(await volumes.detach("db", "a")).state, (await volumes.detach("db", "b")).state]).toEqual(["in-use", "available"]);
    await expect(volumes.delete("db")).rejects.toThrow("has snapshots");
  });

  test("wrong names and sizes change nothing", async () => {
    const { volumes } = await make();
    for (const name of ["", "..", ".locks", "a/b", "a@b", "-a", "a\n", "x".repeat(65)])
      await expect(volumes.create(name, 4096)).rejects.toThrow("not a valid name");
    for (const size of [0, -4096, 512, 2 ** 47, NaN]) await expect(volumes.create("db", size)).rejects.toThrow("a volume cannot have");
    await volumes.create("db", 4096);
    await expect(volumes.create("db", 4096)).rejects.toThrow("EXISTS");
    await expect(volumes.clone("db", "db")).rejects.toThrow("EXISTS");
    await expect(volumes.clone("db@none", "b")).rejects.toThrow("has no snapshot none");
    await expect(volumes.delete("db@")).rejects.toThrow("not a valid name for a snapshot");
    expect((await volumes.list()).map(({ name }) => name)).toEqual(["db"]);
  });
});
