/** What a drive does for sweeps, and with the containers below its mark. */
import { expect, test, vi } from "vitest";
import { openPlain } from "../device/io.ts";
import { MemoryIo } from "../device/memory-io.ts";
import { seededRandom } from "../device/seeded-random.ts";
import { containerName } from "./container-files.ts";
import { containerBytes, Containers } from "./containers.ts";

const by = (term: number) => ({ shard: 0, node: 1, term });

async function driveWith(...names: string[]): Promise<MemoryIo> {
  const io = new MemoryIo({ random: seededRandom(1) });
  for (const path of ["/d", "/d/segments"]) await io.makeDirectory(path);
  for (const name of names) await io.close(await io.open(`/d/${name}`, { ...openPlain, create: true }));
  return io;
}

test.each([200_000, 2e9])("a drive with numbers up to %i starts and is swept without a listing", async (below) => {
  const io = await driveWith(`containers-below-${below}`, `swept-below-${below}-0`);
  const [list, open] = [vi.spyOn(io, "list"), vi.spyOn(io, "open")];
  const before = await Containers.open(io, "/d");
  await before.seal(0, by(1));
  await before.store(io.pool.take(8192), by(1));
  const containers = await Containers.open(io, "/d");
  expect(await containers.listOld(by(2), (await containers.seal(0, by(2))).begin)).toEqual([below]);
  expect(list).not.toHaveBeenCalledWith("/d/segments");
  expect(open.mock.calls.length).toBeLessThan(270);
});

test("a mark behind all numbers does not count, and a bound that is too low gives no number twice", async () => {
  const ahead = await Containers.open(await driveWith("containers-below-9", "swept-below-99-0"), "/d");
  expect((await ahead.seal(0, by(1))).begin).toBe(1);
  const behind = await Containers.open(await driveWith("containers-below-9", "swept-below-9-0", `segments/${containerName(9)}`), "/d");
  expect((await behind.allocate(8192)).container).toBe(10);
});

test("one roster seals a drive again only when it has many new containers", async () => {
  const containers = await Containers.open(await driveWith(), "/d");
  for (let count = 0; count < 64; count++) {
    expect((await containers.seal(0, by(1))).end).toBe(1);
    await containers.allocate(containerBytes - 8192);
  }
  expect((await containers.seal(0, by(1))).end).toBe(65);
  expect((await containers.allocate(8192)).container).toBe(65);
});

test.each([true, false])("a swept container syncs each free, and goes with its last fragment (blocks are counted: %s)", async (counts) => {
  const io = await driveWith();
  const open = io.open.bind(io);
  if (!counts) io.open = async (...given) => Object.assign(await open(...given), { allocatedBytes: 0 });
  const before = await Containers.open(io, "/d");
  const [last, first] = await Promise.all([1, 2].map((byte) => before.store(io.pool.take(8192).fill(byte), by(1))));
  await before.markSwept({ below: (await before.seal(0, by(2))).end, lineage: 0 }, by(2));
  await before.close();
  const [containers, sync] = [await Containers.open(io, "/d"), vi.spyOn(io, "syncData")];
  await containers.free(first, 8192, by(2));
  expect([sync.mock.calls.length, await containers.listOld()]).toEqual([1, [1]]);
  await Promise.all([last, last, first].map((place) => containers.free(place, 8192, by(2))));
  expect([await containers.listOld(), containers.openFile(1)]).toEqual([[], undefined]);
});

async function sweptWith(io: MemoryIo, count: number): Promise<(at: number, isRestarted?: boolean) => Promise<number[]>> {
  let containers = await Containers.open(io, "/d");
  const places = await Promise.all(Array.from({ length: count }, () => containers.store(io.pool.take(8192).fill(1), by(1))));
  await containers.markSwept({ below: (await containers.seal(0, by(2))).end, lineage: 0 }, by(2));
  return async (at, isRestarted = false) => {
    if (isRestarted) containers = await containers.close().then(() => Containers.open(io, "/d"));
    await containers.free(places[at], 8192, by(2));
    return containers.listOld();
  };
}

test.each([
  ["reports no blocks for a while", { allocatedBytes: 0 }, null, false],
  ["reports no size for a while", { allocatedBytes: 0, sizeBytes: 0 }, null, false],
  ["reads zeros", {}, 1, false],
  ["counts no blocks, and reads zeros", { allocatedBytes: 0 }, 1, true],
  ["counts blocks late, and reads nothing", { allocatedBytes: 512 }, 0, false],
])("a container with a fragment stays on a drive that %s", async (_name, sizes, readShare, isRestarted) => {
  const io = await driveWith();
  const [free, open, read] = [await sweptWith(io, 3), io.open.bind(io), io.read.bind(io)];
  await free(0, true);
  io.open = async (path, options) => Object.assign(await open(path, options), isRestarted || path.endsWith(".cfs") ? sizes : {});
  if (readShare !== null)
    io.read = async (file, target, at) => (file.path.endsWith(".cfs") ? readShare * target.fill(0).length : read(file, target, at));
  expect(await free(1, isRestarted)).toEqual([1]);
});

test.each([true, false])("an emptied container is read only where an earlier start has freed it (restart: %s)", async (isRestarted) => {
  const io = await driveWith();
  const [free, read] = [await sweptWith(io, 2), vi.spyOn(io, "read")];
  expect([await free(0), await free(1, isRestarted)]).toEqual([[1], []]);
  expect(read.mock.calls.flatMap(([{ path }, { length }]) => (path.endsWith(".cfs") ? length : []))).toEqual(isRestarted ? [8192] : []);
});

test("frees that come together share one sync, and leave room for the requests of users", async () => {
  const io = await driveWith();
  const free = await sweptWith(io, 33);
  const [punch, sync] = [io.punch.bind(io), vi.spyOn(io, "syncData")];
  let [busyCount, busyMax] = [0, 0];
  io.punch = (...range) => {
    busyMax = Math.max(busyMax, ++busyCount);
    return punch(...range).finally(() => busyCount--);
  };
  await Promise.all(Array.from({ length: 32 }, (_, at) => free(at)));
  expect([sync.mock.calls.length, busyMax]).toEqual([1, 8]);
});
