/**
 * What the store of segments expects of a drive, the same for drives of this node and of another
 * one, over a stream in memory and over sockets.
 */
import { randomFillSync } from "node:crypto";
import { systemClock } from "@cfs/core";
import { NetworkTransport } from "@cfs/rpc";
import { LocalDrive } from "@cfs/storage";
import type { BufferPool, FragmentDrive } from "@cfs/storage";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { driveIds, NodeBed } from "../testing/node-bed.ts";

const [driveId = ""] = driveIds;
const loopback = { host: "127.0.0.1", port: 0 };

interface Variant {
  start(): Promise<NodeBed>;
  /** The first drive, as a serving node of this term sees it. */
  open(bed: NodeBed, term: number): Promise<FragmentDrive>;
}

const remote = async (bed: NodeBed, term: number): Promise<FragmentDrive> => {
  const node = await bed.serve({ term });
  return node.drives[0] ?? expect.unreachable("the node has a drive");
};

const overSockets = (isLocalPreferred: boolean): Variant => ({
  start: () => NodeBed.start({ transport: new NetworkTransport({ clock: systemClock() }, { isLocalPreferred }), address: loopback }),
  open: remote,
});

const variants: Readonly<Record<string, Variant>> = {
  "of this node": {
    start: () => NodeBed.start(),
    open: async ({ containers }, term) =>
      LocalDrive.open(containers.get(driveId) ?? expect.unreachable("the drive is in service"), { index: 0, node: 1, term }),
  },
  "of another node, over a stream in memory": { start: () => NodeBed.start(), open: remote },
  "of another node, over TCP": overSockets(false),
  "of another node, over a local socket": overSockets(true),
};

describe.each(Object.entries(variants))("a drive %s", (_name, { start, open }) => {
  let bed: NodeBed;
  let drive: FragmentDrive;
  let pool: BufferPool;

  beforeEach(async () => {
    bed = await start();
    drive = await open(bed, 1);
    ({ pool } = bed.io);
  });
  afterEach(async () => {
    await bed[Symbol.asyncDispose]();
    pool.assertNoLeak();
  });

  async function store(
    lengthBytes: number,
  ): Promise<{ readonly place: Awaited<ReturnType<FragmentDrive["store"]>>; readonly copy: Buffer }> {
    const fragment = randomFillSync(pool.take(lengthBytes));
    const copy = Buffer.from(fragment);
    try {
      return { place: await drive.store(fragment), copy };
    } finally {
      pool.give(fragment);
    }
  }

  async function read(from: FragmentDrive, ...[place, offsetBytes, lengthBytes]: [Parameters<FragmentDrive["read"]>[0], number, number]) {
    const target = pool.take(lengthBytes);
    try {
      await from.read(place, offsetBytes, target);
      return Buffer.from(target);
    } finally {
      pool.give(target);
    }
  }

  test("is here, and gives back what was stored, whole and in parts", async () => {
    expect([drive.index, drive.presence]).toEqual([0, "here"]);
    const stored = await Promise.all([4096, 516 << 10, 8192, 2 << 20].map((lengthBytes) => store(lengthBytes)));
    for (const { place, copy } of stored) {
      expect(place.drive).toBe(0);
      expect((await read(drive, place, 0, copy.length)).equals(copy)).toBe(true);
      const last = copy.length - 4096;
      expect((await read(drive, place, last, 4096)).equals(copy.subarray(last))).toBe(true);
    }
    expect(drive.unusedBytes).toBeGreaterThan(0);
  });

  test("has what was stored after a power failure", async () => {
    const { place, copy } = await store(512 << 10);
    bed.memory.crash();
    await bed.containers.open(driveId, `/${driveId}`);
    expect((await read(await open(bed, 2), place, 0, copy.length)).equals(copy)).toBe(true);
  });

  test("gives the space of a fragment back, also twice", async () => {
    const { place } = await store(8192);
    await drive.free(place, 8192);
    await drive.free(place, 8192);
    await drive.free({ ...place, container: 4711 }, 8192);
    expect((await read(drive, place, 0, 8192)).every((byte) => byte === 0)).toBe(true);
  });

  test("works for the serving node of the latest term only, and names the containers from before", async () => {
    const { place, copy } = await store(8192);
    const next = await open(bed, 2);
    await expect(store(4096)).rejects.toThrow(/^(STALE_HANDLE|UNREACHABLE): /);
    await expect(drive.free(place, 8192)).rejects.toThrow(/^(STALE_HANDLE|UNREACHABLE): /);
    expect((await read(next, place, 0, 8192)).equals(copy)).toBe(true);
    drive = next;
    const { place: newer } = await store(4096);
    expect(await next.oldContainers()).toEqual([place.container]);
    await expect(next.trim(newer.container, 0)).rejects.toMatchObject({ code: "INVALID" });
    await next.trim(place.container, 4096);
    expect((await read(next, place, 0, 4096)).equals(copy.subarray(0, 4096))).toBe(true);
    await expect(read(next, place, 4096, 4096)).rejects.toMatchObject({ code: "CORRUPT" });
    await next.trim(place.container, 0);
    expect(await next.oldContainers()).toEqual([]);
  });

  test("names its containers to a sweep until they are marked", async () => {
    const { container } = (await store(16_384)).place;
    const [next, by, end] = [await open(bed, 2), { shard: 0, node: 1, term: 2 }, container + 1];
    expect(await next.seal(0, by)).toEqual({ begin: 1, end });
    expect([await next.strays(container, [0, 16_384], by), await next.strays(container, [0, 8192], by)]).toEqual([null, []]);
    await expect(next.markSwept({ below: end + 1, lineage: 0 }, by)).rejects.toThrow("is not sealed");
    await next.markSwept({ below: end, lineage: 0 }, by);
    expect([await next.seal(0, by), await next.oldContainers(by, end)]).toEqual([{ begin: end, end }, []]);
    expect(await next.seal(1, by)).toEqual({ begin: 1, end });
  });

  test("says what is wrong with it", async () => {
    bed.io.setRules([{ on: "allocate", fail: "NO_SPACE" }]);
    await expect(store(4096)).rejects.toMatchObject({ code: "NO_SPACE" });
    expect(bed.failed).toEqual([]);
    bed.io.setRules([{ on: "syncData", fail: "IO" }]);
    await expect(store(4096)).rejects.toMatchObject({ code: "IO" });
    bed.io.setRules([]);
  });
});

test("another node names more old containers than one frame holds", async () => {
  await using bed = await overSockets(false).start();
  const numbers = Array.from({ length: 600_000 }, (_, at) => 200 * at);
  Object.assign(bed.containers.get(driveId) ?? {}, {
    listOld: async (_by: unknown, begin: number) => numbers.filter((one) => one >= begin),
  });
  const listed = await (await bed.serve({ tickMs: 5_000 })).drives[0]?.oldContainers();
  expect(listed?.join() === numbers.join()).toBe(true);
});
