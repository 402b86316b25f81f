import { expect, test } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { clusterBed, readBytes } from "./bed.ts";

async function two(): Promise<[MemoryServer, Awaited<ReturnType<typeof clusterBed>>, Awaited<ReturnType<typeof clusterBed>>]> {
  const server = new MemoryServer();
  return [server, await clusterBed(server), await clusterBed(server)];
}

test("a write that waits for the server while its writer is detached never happens", async () => {
  const [server, gateway, admin] = await two();
  const { disk } = await gateway.newDisk("db", 8192);
  await server.loseSession(gateway.remote, "cut off");
  gateway.remote.pause();
  const late = Promise.resolve(disk.write(0, Buffer.alloc(8192, 1))).catch(String);
  await admin.volumes.detach("db", null, true);
  gateway.remote.resume();
  expect(await late).toMatch("detached");
  expect(await admin.content("db")).toEqual(Buffer.alloc(8192));
});

test("writes that a session has lost are made again, unless their writer was detached", async () => {
  const [server, gateway, admin] = await two();
  const { disk } = await gateway.newDisk("db", 8192);
  const loseWrites = async (value: number): Promise<Buffer> => {
    await disk.write(0, await readBytes(disk, 0, 8192));
    await disk.flush();
    gateway.remote.pause();
    const data = Buffer.alloc(8192, value);
    await disk.write(0, data);
    await disk.zero(0, 4096);
    data.fill(9);
    await server.loseSession(gateway.remote, "cut off");
    gateway.remote.resume();
    return Buffer.alloc(8192).fill(value, 4096);
  };
  expect((await loseWrites(1)).equals(await readBytes(disk, 0, 8192))).toBe(true);
  expect(await disk.lend?.(0, 8192)).toBeNull();
  const flushed = await loseWrites(2);
  await Promise.race([disk.flush(), disk.flush()].map((flush) => Promise.resolve(flush)));
  expect(flushed.equals(await admin.content("db"))).toBe(true);
  await loseWrites(3);
  await admin.volumes.detach("db", null, true);
  for (const call of [() => disk.flush(), () => disk.flush(), () => disk.zero(0, 1)]) await expect(call()).rejects.toThrow("detached");
  expect(flushed.equals(await admin.content("db"))).toBe(true);
});

test("two processes agree on one writer, and it uses one gateway", async () => {
  const [, one, other] = await two();
  await one.volumes.create("db", 4096);
  const old = await one.volumes.catalog.get("db");
  const results = await Promise.allSettled([one, other, one, other].map(({ volumes }, index) => volumes.attach("db", `vm${index}`)));
  const names = results.flatMap((result) => (result.status === "fulfilled" ? result.value.exportName : []));
  expect(names).toHaveLength(1);
  await one.open(names.join());
  await expect(other.open(names.join())).rejects.toThrow("open on another gateway");
  await expect(other.volumes.catalog.save(old, {})).rejects.toThrow("another command has changed");
});
