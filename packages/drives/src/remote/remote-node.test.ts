/** A node that breaks off, is silent, slow, killed, or comes back, as the serving node sees it. */
import { randomFillSync } from "node:crypto";
import { ManualClock } from "@cfs/core/testing";
import { crc32c } from "@cfs/native";
import type { Connection, MemoryTransport } from "@cfs/rpc";
import type { FragmentDrive } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { decodeRequest, encodeReply } from "../service/drives-format.ts";
import type { DriveRequest } from "../service/drives-format.ts";
import { clusterId, driveIds, NodeBed } from "../testing/node-bed.ts";
import type { RemoteNode } from "./remote-node.ts";
import { RemotePayloads } from "./remote-payloads.ts";

const unreachable = { code: "UNREACHABLE" };
const tickMs = 500;

function firstDrive({ drives }: RemoteNode): FragmentDrive {
  return drives[0] ?? expect.unreachable("the node has a drive");
}

async function store(bed: NodeBed, drive: FragmentDrive, lengthBytes = 8192): ReturnType<FragmentDrive["store"]> {
  const fragment = randomFillSync(bed.io.pool.take(lengthBytes));
  try {
    return await drive.store(fragment);
  } finally {
    bed.io.pool.give(fragment);
  }
}

/** Answers the hello, and then what the test wants: nothing, unless it says so. */
async function silentNode(bed: NodeBed): Promise<{ readonly heard: DriveRequest[]; connection: Connection | null }> {
  const node: { heard: DriveRequest[]; connection: Connection | null } = { heard: [], connection: null };
  await bed.kill();
  await bed.transport.listen(bed.address, (connection) => {
    node.connection = connection;
    connection.onClosed = () => undefined;
    connection.onFrames = (frames) => {
      for (const { head } of frames) {
        const { id, request } = decodeRequest(head, crc32c);
        node.heard.push(request);
        if (request.kind === "hello") connection.send({ head: encodeReply(id, { kind: "serving", driveIds }, crc32c), payload: [] });
      }
    };
  });
  return node;
}

test("what is under way when the connection breaks fails at once, and the node is used again when it is back", async () => {
  await using bed = await NodeBed.start();
  const node = await bed.serve();
  const drive = firstDrive(node);
  const transport = bed.transport as MemoryTransport;
  const storing = [store(bed, drive), store(bed, drive)];
  transport.cut(bed.address);
  for (const one of storing) await expect(one).rejects.toMatchObject(unreachable);
  expect(drive.presence).toBe("away");
  await expect(store(bed, drive)).rejects.toMatchObject(unreachable);
  transport.heal(bed.address);
  await expect.poll(() => drive.presence).toBe("here");
  await store(bed, drive);
  expect(bed.presences).toEqual(["0 away here", "1 away here", "0 here away", "1 here away", "0 away here", "1 away here"]);
});

test("a silent node fails its requests within seconds", async () => {
  await using bed = await NodeBed.start();
  await silentNode(bed);
  const clock = new ManualClock();
  const opening = bed.serve({ tickMs }, clock);
  await clock.run(tickMs);
  const drive = firstDrive(await opening);
  expect(drive.presence).toBe("here");
  let failed: unknown = null;
  store(bed, drive).catch((reason: unknown) => (failed = reason));
  await clock.run(2_000);
  expect(failed).toBeNull();
  await clock.run(2_500);
  expect(failed).toMatchObject(unreachable);
});

test("of fragments that are withdrawn, only those that the connection has keep their memory", async () => {
  await using bed = await NodeBed.start();
  const drive = firstDrive(await bed.serve({ tickMs: 60_000 }));
  const { pool } = bed.io;
  const fragments = Array.from({ length: 8 }, () => pool.take(512 << 10));
  const stores = Promise.allSettled(fragments.map((fragment) => drive.store(fragment)));
  for (const fragment of fragments) {
    drive.withdraw?.(fragment);
    pool.give(fragment);
  }
  expect(pool.statistics.takenCount).toBe(2);
  // Their places are still reported, so that the caller can free them.
  expect((await stores).filter(({ status }) => status === "fulfilled")).toHaveLength(2);
  pool.assertNoLeak();
});

test("a drive that hangs fails its request, and its node stays in use", async () => {
  await using bed = await NodeBed.start();
  const clock = new ManualClock();
  const opening = bed.serve({ tickMs }, clock);
  await clock.run(tickMs);
  const [drive, other] = (await opening).drives;
  if (drive === undefined || other === undefined) expect.unreachable("the node has two drives");
  const hanging = (bed.ioClock = new ManualClock());
  bed.io.setRules([{ on: "write", path: `/${driveIds[0]}/**`, fail: "slow", delayMs: 300 }]);
  let failed: unknown = null;
  store(bed, drive).catch((reason: unknown) => (failed = reason));
  await clock.run(8_500);
  expect(failed).toMatchObject(unreachable);
  expect([drive.presence, other.presence]).toEqual(["here", "here"]);
  await store(bed, other);
  bed.io.setRules([]);
  await hanging.run(300);
});

test("no more bulk is under way than the budget allows, and the rest follows", async () => {
  await using bed = await NodeBed.start();
  const silent = await silentNode(bed);
  const node = await bed.serve({ silentTicks: 10_000, requestTicks: 10_000 });
  const lengthBytes = 2 << 20;
  const reads = Array.from({ length: 12 }, () =>
    firstDrive(node).read({ drive: 0, container: 1, offsetBytes: 0 }, 0, new Uint8Array(lengthBytes)),
  );
  const asked = (): number => silent.heard.filter(({ kind }) => kind === "read").length;
  await expect.poll(asked).toBe(8);
  // The ids begin with the hello; pings come in between.
  const payload = [Buffer.alloc(lengthBytes)];
  silent.connection?.send({ head: encodeReply(2, { kind: "bytes", crc: 0 }, crc32c), payload });
  await reads[0];
  await expect.poll(asked).toBe(9);
  await node.close();
  for (const read of reads.slice(1)) await expect(read).rejects.toMatchObject(unreachable);
});

test("memory that is still being sent when a store is given up is nobody else's", async () => {
  await using bed = await NodeBed.start();
  const silent = await silentNode(bed);
  const clock = new ManualClock();
  const opening = bed.serve({ tickMs, silentTicks: 10_000 }, clock);
  await clock.run(tickMs);
  const node = await opening;
  silent.connection?.pause();
  const storing = store(bed, firstDrive(node)).catch((reason: unknown) => reason);
  await clock.run(8_500);
  expect(await storing).toMatchObject(unreachable);
  expect(bed.io.pool.statistics.takenCount).toBe(1);
  await node.close();
  expect(bed.io.pool.statistics.takenCount).toBe(0);
});

test("a node that stays away is lost after the grace time, and a drive out of service at once", async () => {
  await using bed = await NodeBed.start();
  const clock = new ManualClock();
  const opening = bed.serve({ tickMs, graceMs: 60_000 }, clock);
  await clock.run(tickMs);
  const [first, second] = (await opening).drives;
  const presences = (): unknown => [first?.presence, second?.presence];
  await bed.containers.release(driveIds[1] ?? "");
  await clock.run(3 * tickMs);
  expect(presences()).toEqual(["here", "lost"]);
  await bed.containers.open(driveIds[1] ?? "", `/${driveIds[1]}`);
  await clock.run(3 * tickMs);
  expect(presences()).toEqual(["here", "here"]);
  await bed.kill();
  await clock.run(50_000);
  expect(presences()).toEqual(["away", "away"]);
  await clock.run(11_000);
  expect(presences()).toEqual(["lost", "lost"]);
  await bed.begin();
  await clock.run(3 * tickMs);
  expect(presences()).toEqual(["here", "here"]);
});

test("what was acknowledged is there when the node is killed in the middle of stores", async () => {
  await using bed = await NodeBed.start();
  const node = await bed.serve();
  const drive = firstDrive(node);
  const stored: { readonly place: Awaited<ReturnType<FragmentDrive["store"]>>; readonly crc: number }[] = [];
  for (let round = 0; round < 8; round++) {
    await expect.poll(() => drive.presence).toBe("here");
    let isUp = true;
    const writers = Array.from({ length: 4 }, async () => {
      while (isUp) {
        const fragment = randomFillSync(bed.io.pool.take(16_384));
        try {
          stored.push({ place: await drive.store(fragment), crc: crc32c(fragment) });
        } catch (reason) {
          expect(reason).toMatchObject(unreachable);
          isUp = false;
        } finally {
          bed.io.pool.give(fragment);
        }
      }
    });
    await expect.poll(() => stored.length).toBeGreaterThan((round + 1) * 10);
    await bed.kill();
    await Promise.all(writers);
    await bed.begin();
  }
  await expect.poll(() => drive.presence).toBe("here");
  const places = stored.map(({ place: { container, offsetBytes } }) => `${container}/${offsetBytes}`);
  expect(new Set(places).size).toBe(places.length);
  for (const { place, crc } of stored) {
    const target = new Uint8Array(16_384);
    await drive.read(place, 0, target);
    expect(crc32c(target)).toBe(crc);
  }
});

test("a node of another cluster is not used", async () => {
  await using bed = await NodeBed.start();
  const node = await bed.serve({ clusterId: clusterId.replaceAll("0", "1") });
  expect(firstDrive(node).presence).toBe("away");
});

test("space counts as it was when the node answered last", async () => {
  await using bed = await NodeBed.start();
  const node = await bed.serve();
  const space = { node: 2, totalBytes: 2 ** 28, freeBytes: 2 ** 27, preparedBytes: 4096 };
  const wanted = [0, 1].map((drive) => ({ drive, device: drive, ...space }));
  expect(await node.measure()).toEqual(wanted);
  await bed.kill();
  expect(await node.measure()).toEqual(wanted);
});

test("a payload of the log comes from the node that has it", async () => {
  await using one = await NodeBed.start();
  await using other = await NodeBed.start();
  const nodes = [await one.serve(), await other.serve()];
  const payloads = new RemotePayloads({ links: () => nodes.map(({ link }) => link), crc32c });
  const bytes = randomFillSync(new Uint8Array(100_000));
  other.payloads.set("3/17", bytes);
  expect(Buffer.from(await payloads.read(3, 17, 1)).equals(bytes)).toBe(true);
  await expect(payloads.read(3, 18, 1)).rejects.toMatchObject({ code: "NOT_FOUND" });
  await other.kill();
  await expect(payloads.read(3, 17, 1)).rejects.toMatchObject(unreachable);
});

test("the node of a drive learns which requests are background work", async () => {
  await using bed = await NodeBed.start();
  const [drive, page] = [firstDrive(await bed.serve({ tickMs })), bed.io.pool.take(4096)];
  const spies = (["store", "read"] as const).map((name) => vi.spyOn(bed.containers.get(driveIds[0]) ?? expect.unreachable(), name));
  for (const isBackground of [true, false]) await drive.read(await drive.store(page, isBackground), 0, page, isBackground);
  expect(spies.flatMap(({ mock }) => mock.calls.map((call) => call.at(-1)))).toEqual([true, false, true, false]);
});
