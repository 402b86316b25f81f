import { setImmediate } from "node:timers/promises";
import { seededRandom } from "@cfs/storage";
import type { Disk } from "@cfs/volumes";
import { expect, test, vi } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { below, clusterBed, MiB, readBytes } from "./bed.ts";

const places = [0, 32 * MiB - 1, 300 * MiB, 301 * MiB, 600 * MiB, 900 * MiB];
const ones = places.map(() => 1);

async function put(disk: Disk, at: number, value: number): Promise<void> {
  await (value === 0 ? disk.zero(at, 2) : disk.write(at, Buffer.alloc(2, value)));
}

function valuesOf(disk: Disk): Promise<number[]> {
  return Promise.all(places.map(async (at) => (await readBytes(disk, at, 2)).readUInt16LE() / 0x101));
}

async function filled() {
  const server = new MemoryServer({ placement: { shardCount: 4, isScattered: false } });
  const [gateway, other, admin] = [await clusterBed(server), await clusterBed(server), await clusterBed(server)];
  const { inodeCount } = server;
  const writer = await gateway.newDisk("db", 1024 * MiB);
  for (const at of places) await put(writer.disk, at, 1);
  return { server, gateway, other, admin, writer, inodeCount };
}

test("a snapshot and its clone touch no extent, and the clone outlives both sources", async () => {
  const { server, admin, writer, inodeCount } = await filled();
  const calls = [vi.spyOn(admin.vfs, "copyRange"), vi.spyOn(admin.vfs, "seek")];
  await admin.volumes.snapshot("db", "s");
  await admin.volumes.clone("db@s", "copy");
  for (const call of calls) expect(call).not.toHaveBeenCalled();
  await writer.close();
  await admin.volumes.delete("db", true);
  const copy = await admin.open("copy");
  expect(await valuesOf(copy.disk)).toEqual(ones);
  await copy.close();
  await admin.volumes.delete("copy");
  await expect.poll(() => server.inodeCount, { timeout: 20_000 }).toBe(inodeCount);
});

test("a clone fails if its source is removed while it has lost its lock", async () => {
  const { other, admin } = await filled();
  const { image } = await admin.volumes.catalog.get("db");
  const unlink = admin.vfs.unlink.bind(admin.vfs);
  let outcome: unknown;
  vi.spyOn(admin.vfs, "unlink").mockImplementationOnce(async (...name) => {
    outcome = await other.volumes.clone("db", "copy").catch(String);
    return unlink(...name);
  });
  await admin.backend.removeImage(image);
  expect(outcome).toMatch("has deleted the source");
});

const seeds = [...new Array(process.env["CFS_LONG"] === "1" ? 300 : 8).keys()];

test.each(seeds)("copies keep their moment while two gateways race and lose sessions, seed %i", async (seed) => {
  const { server, gateway, other, admin, writer } = await filled();
  const random = seededRandom(seed + 1);
  const pick = <T>(list: readonly T[]): T => list[below(random, list.length)] as T;
  let lossesLeft = 0;
  for (const { vfs, remote } of [gateway, other]) {
    for (const name of ["copyRange", "read", "makeNode", "removeXattr"] as const) {
      const call = vfs[name].bind(vfs) as (...args: unknown[]) => unknown;
      const slowly = async (...args: unknown[]): Promise<unknown> => {
        for (let turns = 200 * random.next() ** 6; turns > 1; turns--) await setImmediate();
        if (random.next() > 0.05 || lossesLeft-- <= 0) return call(...args);
        remote.pause();
        const result = Promise.resolve().then(() => call(...args));
        await Promise.allSettled([
          result,
          setImmediate()
            .then(() => server.loseSession(remote, "cut off"))
            .then(() => remote.resume()),
        ]);
        return result;
      };
      Object.assign(vfs, { [name]: slowly });
    }
  }
  const images = [{ id: (await admin.volumes.catalog.get("db")).image, disk: writer.disk, values: [...ones], isWriter: true }];
  for (let round = 2; round < 14; round++) {
    const source = pick(images);
    const [id, isWriter] = [await admin.backend.newImageId(source.id), random.next() < 0.6];
    await admin.backend.createImage(id, source.id);
    images.push({ id, isWriter, values: [...source.values], disk: await pick([gateway, other]).backend.open(id, isWriter) });
    const leaving = images.length > 4 ? images.splice(below(random, images.length), 1) : [];
    const use = async (one: typeof source): Promise<void> => {
      const index = below(random, places.length);
      if (one.isWriter) await put(one.disk, places[index] as number, (one.values[index] = pick([0, round, round])));
      if (random.next() < 0.5) expect(await valuesOf(one.disk), `round ${round}`).toEqual(one.values);
    };
    lossesLeft = 1;
    await Promise.all([...images.filter(() => random.next() < 0.7).map(use), ...leaving.map((one) => admin.backend.removeImage(one.id))]);
    lossesLeft = 0;
    await setImmediate();
    for (const one of images) if (one.isWriter) await one.disk.flush();
  }
  for (const { id, values } of images) expect(await valuesOf(await admin.backend.open(id, false))).toEqual(values);
  for (const { backend } of [gateway, other, admin]) await backend.close();
  expect(server.divergences).toEqual([]);
});
