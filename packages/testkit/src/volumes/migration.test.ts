import { MemoryStore } from "@cfs/object-store";
import type { OpenExport } from "@cfs/volumes";
import { expect, test, vi } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { clusterBed, fileBed, memoryBed, newDrive, readBytes, s3Bed } from "./bed.ts";
import type { Bed } from "./bed.ts";

const put = async ({ disk }: OpenExport, value: number): Promise<void> => disk.write(0, Buffer.alloc(8192, value));
const get = async ({ disk }: OpenExport, lengthBytes = 8192): Promise<number> => (await readBytes(disk, 0, lengthBytes)).readUInt8();
const roles = (bed: Bed): string => bed.exports.writers.map(({ role }) => role).join();

/** Resolves when the target has asked for the right to write. */
async function untilWaiting({ backend }: Bed): Promise<void> {
  await expect.poll(async () => (await backend.load("db"))?.migration?.isTargetRunning).toBe(true);
}

/** The client "a" has written 1, and "b" has connected as its target. */
async function moving(one: Bed = memoryBed(), other: Bed = one) {
  const { volumes } = one;
  await volumes.create("db", 8192);
  const sourceName = (await volumes.attach("db", "a")).exportName;
  const source = await one.open(sourceName);
  await put(source, 1);
  const targetName = (await volumes.migrate("db", "b")).exportName;
  expect((await volumes.migrate("db", "b")).exportName).toBe(targetName);
  return { one, other, volumes, source, sourceName, targetName, target: await other.open(targetName) };
}

async function inCluster(server = new MemoryServer()): ReturnType<typeof moving> {
  return moving(await clusterBed(server), await clusterBed(server));
}

const kinds = Object.entries({
  memory: () => moving(),
  file: async () => moving(await fileBed(await newDrive())),
  s3: async () => moving(await s3Bed(await newDrive(), new MemoryStore())),
  cluster: () => inCluster(),
});

test.each(kinds)("a guest moves when its source has left, and back by force: %s", async (_name, make) => {
  const { one, other, volumes, source, sourceName, target } = await make();
  // QEMU reads the first sector once, and the tables of a format twice.
  expect([await get(target, 512), await get(target)]).toEqual([1, 1]);
  await target.disk.flush();
  await put(source, 2);
  expect(await get(target)).toBe(2);
  expect(await volumes.describe("db")).toMatchObject({ writer: "a", migration: { client: "b", state: "open" } });
  const writes = Promise.all([put(target, 3), put(target, 3)]);
  await untilWaiting(other);
  expect(await get(source)).toBe(2);
  await source.close();
  await volumes.finishMigration("db", "b");
  await writes;
  await expect(one.open(sourceName)).rejects.toThrow("STALE_HANDLE");
  await expect(volumes.cancelMigration("db", "b")).rejects.toThrow("b is the writer");
  expect(await volumes.finishMigration("db", "b")).toMatchObject({ writer: "b", migration: null, isWriterConnected: true });
  expect(other.exports.handOvers).toEqual({ done: 1, refused: 0 });

  const back = await one.open((await other.volumes.migrate("db", "a")).exportName);
  await expect(volumes.finishMigration("db", "a")).rejects.toThrow("b is still connected");
  await other.volumes.finishMigration("db", "a", true);
  await expect(put(target, 5)).rejects.toThrow("STALE_HANDLE");
  expect(await get(back)).toBe(3);
  await put(back, 6);
});

test.each(kinds)("a source that is resumed beside its target keeps the disk: %s", async (_name, make) => {
  const { one, other, source, target, targetName } = await make();
  // No request tells this write of a resumed source from one before the move.
  await put(source, 2);
  const refused = put(target, 9).catch(String);
  await untilWaiting(other);
  await expect.poll(async () => [one.tick(), await put(source, 3), (await one.volumes.describe("db")).migration][2]).toBeNull();
  await source.close();
  expect(await refused).toContain("STALE_HANDLE");
  await expect(other.open(targetName)).rejects.toThrow("STALE_HANDLE");
  expect((await other.content("db"))[0]).toBe(3);
});

test.each(kinds)("a target does not go on behind a resumed source that is killed: %s", async (_name, make) => {
  const { other, volumes, source, target } = await make();
  await put(source, 2);
  await source.close();
  const refused = put(target, 9).catch(String);
  await untilWaiting(other);
  await volumes.cancelMigration("db", "b", true);
  expect(await refused).toContain("STALE_HANDLE");
  expect((await other.content("db"))[0]).toBe(2);
});

test("the end of a migration waits for a source whose gateway is silent", async () => {
  const { one, volumes } = await moving();
  const { clock } = volumes.catalog.parts;
  const endMs = clock.monotonicMs() + 9_000;
  vi.spyOn(one.backend, "isClaimed").mockImplementation(() => clock.monotonicMs() < endMs);
  expect(await volumes.finishMigration("db", "b")).toMatchObject({ writer: "b" });
});

test("a target that waits for its source can leave", async () => {
  const { one, source, target } = await moving();
  const refused = put(target, 9).catch(String);
  await untilWaiting(one);
  target.interrupt();
  expect(await refused).toContain("the connection has ended");
  await target.close();
  expect([await get(source), (await one.volumes.describe("db")).migration]).toEqual([1, null]);
});

test.each(["stops", "dies"])("the source comes back when its gateway %s, and not after it has left", async (how) => {
  const server = new MemoryServer();
  const [one, other] = [await clusterBed(server), await clusterBed(server)];
  const { source, sourceName, target } = await moving(one, other);
  await (how === "stops" ? source.close(true) : server.loseSession(one.remote, "killed"));
  const next = await clusterBed(server);
  const again = await next.open(sourceName);
  expect(await get(again)).toBe(1);
  await expect(put(target, 9)).rejects.toThrow("STALE_HANDLE");
  await target.close();
  await other.open((await next.volumes.migrate("db", "b")).exportName);
  await again.close();
  await expect(next.open(sourceName)).rejects.toThrow("is moving to b");
});

test("a second guest that has read old data is refused, and the first goes on", async () => {
  const { one, other, source, sourceName, target, targetName } = await inCluster();
  await expect(other.open(targetName)).rejects.toThrow("is moving to b");
  await expect(other.open(sourceName)).rejects.toThrow("is moving to b");
  await get(target);
  await put(source, 2);
  await expect(put(target, 9)).rejects.toThrow("the source has changed what this client has read");
  await expect(one.open(targetName)).rejects.toThrow("STALE_HANDLE");
  expect([await get(source), other.exports.handOvers.refused]).toEqual([2, 1]);
  await put(source, 3);
});

test("a write of the source just before the fence also refuses a second guest", async () => {
  const { other, volumes, source, target, targetName } = await inCluster();
  await get(target);
  const refused = put(target, 9).catch(String);
  await untilWaiting(other);
  await put(source, 2);
  await volumes.finishMigration("db", "b", true);
  expect(await refused).toContain("the source has changed");
  await expect(other.open(targetName)).rejects.toThrow("STALE_HANDLE");
  expect((await other.content("db"))[0]).toBe(2);
});

test("a target that sleeps in its hand-over neither writes nor fences a later writer", async () => {
  const server = new MemoryServer();
  const other = await clusterBed(server);
  const { one, volumes, source, target } = await moving(await clusterBed(server), other);
  await source.close();
  const open = other.backend.open.bind(other.backend);
  const later = Promise.withResolvers<OpenExport>();
  vi.spyOn(other.backend, "open").mockImplementationOnce(async (...args) => {
    await server.loseSession(other.remote, "paused");
    await volumes.detach("db", null, true);
    later.resolve(await one.open((await volumes.attach("db", "c")).exportName));
    return open(...args);
  });
  await volumes.finishMigration("db", "b");
  await expect(put(target, 9)).rejects.toThrow("detached");
  expect(await get(await later.promise)).toBe(1);
  await put(await later.promise, 2);
});

test("a guest that only reads asks for the right with read 257", async () => {
  const { one, volumes, source, target } = await moving();
  await source.close();
  for (let count = 0; count < 256; count++) await get(target);
  const reading = get(target);
  await untilWaiting(one);
  await volumes.finishMigration("db", "b");
  expect([await reading, roles(one)]).toEqual([1, "writer"]);
});

test("a target that leaves cancels the migration, unless the source has left before", async () => {
  const { one, volumes, source, target } = await moving();
  await expect(volumes.cancelMigration("db", "b")).rejects.toThrow("b is connected");
  await expect(volumes.migrate("db", "c")).rejects.toThrow("is moving to b");
  await target.close();
  await expect.poll(() => roles(one)).toBe("writer");
  const { exportName } = await volumes.migrate("db", "c");
  await expect(volumes.finishMigration("db", "c", true)).rejects.toThrow("c has not opened");
  for (const opened of [source, await one.open(exportName)]) await opened.close();
  await expect(volumes.detach("db", "a")).rejects.toThrow("is moving to c");
  await volumes.finishMigration("db", "c");
  await put(await one.open(exportName), 2);
});

test("a forced detach ends both sides, and the next writer does not get the disk of the target", async () => {
  const { other, volumes, source, target } = await inCluster();
  expect(await volumes.detach("db", null, true)).toMatchObject({ writer: null, migration: null });
  const { exportName } = await volumes.attach("db", "c");
  await expect(other.open(exportName)).rejects.toThrow("BUSY");
  for (const old of [source, target]) await expect(put(old, 2)).rejects.toThrow("STALE_HANDLE");
  await target.close();
  await put(await other.open(exportName), 3);
});

test("only a connected writer with an attachment can move", async () => {
  const bed = memoryBed();
  const plain = await bed.newDisk("db", 8192);
  await expect(bed.volumes.migrate("db", "b")).rejects.toThrow("the plain name");
  await plain.close();
  await bed.volumes.attach("db", "a");
  await expect(bed.volumes.migrate("db", "b")).rejects.toThrow("no writer is connected");
  await expect(bed.volumes.migrate("db", "b/c")).rejects.toThrow("not a valid name");
});

test("an idle source first repeats an answered write that its session has lost", async () => {
  const server = new MemoryServer();
  const [one, other] = [await clusterBed(server), await clusterBed(server)];
  await one.volumes.create("db", 8192);
  const source = await one.open((await one.volumes.attach("db", "a")).exportName);
  await put(source, 1);
  await source.disk.flush();
  one.remote.pause();
  await put(source, 2);
  await server.loseSession(one.remote, "cut off");
  one.remote.resume();
  one.tick();
  await expect.poll(() => other.volumes.describe("db")).toMatchObject({ isWriterConnected: true });
  expect(await get(await other.open((await one.volumes.migrate("db", "b")).exportName))).toBe(2);
});
