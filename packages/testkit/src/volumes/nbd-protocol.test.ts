import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { seededRandom } from "@cfs/storage";
import { NbdServer } from "@cfs/volumes/nbd";
import { command, commandFlag, requestHeader, TestClient } from "@cfs/volumes/nbd/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { turn } from "../vfs/fixture.ts";
import { below, clusterBed, fileBed, memoryBed, MiB, newDrive } from "./bed.ts";
import type { Bed } from "./bed.ts";

const [eperm, einval, enospc] = [1, 22, 28];

async function serve(bed: Bed = memoryBed()): Promise<{ port: number; name: string }> {
  await bed.volumes.create("db", MiB);
  const server = new NbdServer({ ...bed.volumes.catalog.parts, exports: bed.exports });
  onTestFinished(() => server.close());
  const listener = server.newListener(null).listen(0, "127.0.0.1");
  await once(listener, "listening");
  return { port: (listener.address() as AddressInfo).port, name: (await bed.volumes.attach("db", "vm")).exportName };
}

test("a wrong request gets an error, and the connection goes on", async () => {
  const { port, name } = await serve();
  await using client = await TestClient.open(port, name);
  expect(await client.request(command.write, MiB - 1, Buffer.from("ab"))).toBe(enospc);
  expect(await client.request(command.read, 2 ** 63, 1)).toBe(einval);
  expect(await client.request(command.read, 0, 2 ** 32 - 1)).toBe(einval);
  expect(await client.request(command.write, 0, 0)).toBe(einval);
  expect(await client.request(command.write, 0, Buffer.from("ab"), 0x100)).toBe(einval);
  expect(await client.request(command.blockStatus, 0, 1)).toBe(einval);
  expect(await client.request(99, 0, 1)).toBe(einval);
  expect(await client.request(command.resize, 4096, 0)).toBe(einval);
  expect(await client.request(command.resize, 2 * MiB, 0)).toBe(0);
  expect(await client.request(command.write, MiB - 1, Buffer.from("ab"))).toBe(0);
  await using reader = await TestClient.open(port, "db/ro");
  for (const type of [command.trim, command.writeZeroes, command.resize]) expect(await reader.request(type, 0, 4096)).toBe(eperm);
  expect(String(await reader.read(MiB - 1, 2))).toBe("ab");
  expect(await client.request(command.write, 0, 2 ** 31)).toBe(-1);
});

test("a power cut can take no answered write, because a client may connect again and go on", async () => {
  const io = await newDrive();
  const { port, name } = await serve(await fileBed(io));
  await using one = await TestClient.open(port, name);
  await using other = await TestClient.open(port, name);
  for (const flags of [commandFlag.fua, 0, 0]) {
    await one.request(command.write, 0, randomBytes(8192), flags);
    expect(io.unsyncedBytes).toBe(0);
  }
  await one.request(command.writeZeroes, 100, 100);
  expect(io.unsyncedBytes).toBe(0);
  await one.request(command.trim, 5000, 100);
  expect(io.unsyncedBytes).toBeGreaterThan(0);
  await other.request(command.flush, 0, 0);
  expect(io.unsyncedBytes).toBe(0);
});

test("a large read from a cluster is sent from borrowed memory, which goes back", async () => {
  const bed = await clusterBed(new MemoryServer());
  const { port, name } = await serve(bed);
  await using client = await TestClient.open(port, name);
  const data = randomBytes(MiB);
  await client.request(command.write, 0, data);
  await client.read(0, 1);
  const release = vi.fn<() => void>();
  const parts = [data.subarray(7, 100), data.subarray(100, 200_007)];
  vi.spyOn((await bed.open(name)).disk, "lend").mockResolvedValueOnce({ lengthBytes: 200_000, parts, release });
  for (const offset of [7, 9]) expect((await client.read(offset, 200_000)).equals(data.subarray(offset, offset + 200_000))).toBe(true);
  expect(release).toHaveBeenCalledOnce();
});

test("a write may arrive byte by byte, and one that breaks off changes nothing", async () => {
  const { port, name } = await serve();
  const client = await TestClient.greet(port);
  client.sendOption(1, Buffer.from(name));
  expect((await client.receive(10)).readBigUInt64BE()).toBe(BigInt(MiB));
  for (const byte of [...requestHeader(command.write, 0, 2), 1, 2, ...requestHeader(command.write, 0, 3), 7, 7]) {
    client.socket.write(Buffer.of(byte));
    await turn();
  }
  await client[Symbol.asyncDispose]();
  await using next = await TestClient.open(port, name);
  expect([...(await next.read(0, 3))]).toEqual([1, 2, 0]);
});

test("requests and the end of the connection may come right behind the last option", async () => {
  const { port, name } = await serve(await fileBed(await newDrive()));
  await using client = await TestClient.greet(port);
  client.sendOption(1, Buffer.from(name));
  client.socket.end(Buffer.concat(Array.from({ length: 600 }, () => requestHeader(command.read, 0, 1))));
  expect(await client.receive(10 + 600 * 17)).toHaveLength(10_210);
});

test("a client that reads no replies holds up only itself", async () => {
  const { port, name } = await serve();
  await using greedy = await TestClient.open(port, name);
  const reads = Array.from({ length: 100 }, () => requestHeader(command.read, 0, MiB));
  greedy.socket.end(Buffer.concat([...reads, requestHeader(command.write, 0, 1), Buffer.of(9)]));
  await using other = await TestClient.open(port, name);
  expect([...(await other.read(0, 1))]).toEqual([0]);
  for (const _read of reads) await greedy.receive(16 + MiB);
  await greedy.receive(16);
  expect([...(await other.read(0, 1))]).toEqual([9]);
});

test("random options and requests leave no volume open", async () => {
  const bed = memoryBed();
  const { port, name } = await serve(bed);
  const random = seededRandom(1);
  const noise = (): Buffer => Buffer.from(Array.from({ length: below(random, 14) }, () => below(random, 256 * random.next() ** 12)));
  for (let round = 0; round < 100; round++) {
    await using client = await (round % 2 === 0 ? TestClient.greet(port) : TestClient.open(port, name));
    for (let count = 0; count < 20; count++) {
      if (round % 2 === 0) client.sendOption(below(random, 13), noise());
      else
        client.socket.write(requestHeader(below(random, 10), below(random, MiB), below(random, 2 ** below(random, 33)), below(random, 3)));
    }
    if (round % 3 === 0) client.socket.resetAndDestroy();
  }
  await expect.poll(() => bed.volumes.describe("db"), { timeout: 20_000 }).toMatchObject({ isWriterConnected: false });
});
