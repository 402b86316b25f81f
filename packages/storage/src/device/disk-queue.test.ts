/** Users and background work on the containers of a modelled disk, in simulated time. */
import { setImmediate } from "node:timers/promises";
import { pause } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { NodeContainers } from "../segment/node-containers.ts";
import { MemoryIo } from "./memory-io.ts";
import { seededRandom } from "./seeded-random.ts";
import { SeekingIo } from "./testing/seeking-io.ts";

const [kib, mib] = [1 << 10, 1 << 20];
const content = Buffer.alloc(4 * mib);
seededRandom(2).bytes(content);

async function start(driveClass = "hdd", isSeeking = true) {
  const [clock, random] = [new ManualClock({ startMs: 0 }), seededRandom(1)];
  const io = new SeekingIo({ io: new MemoryIo({ random }, { poolBytes: 64 * mib }), clock, random });
  const node = new NodeContainers(io, 0, clock);
  [io.isSeeking, node.classOf] = [isSeeking, () => driveClass];
  const run = async <T>(work: Promise<T>) => {
    const ended = Promise.allSettled([work]);
    while ((await Promise.race([ended, setImmediate()])) === undefined) clock.advance(1);
    return work;
  };
  await io.makeDirectory("/d");
  const drive = await node.open("d", "/d");
  const fragment = io.pool.take(content.length);
  fragment.set(content);
  const first = await run(drive.beginTerm(1).then(() => drive.store(fragment, 1)));
  /** Resolves with the time that it took. */
  const read = async (offsetBytes: number, lengthBytes: number, isBackground: boolean, place = first) => {
    const [target, beganMs] = [io.pool.take(lengthBytes), clock.monotonicMs()];
    await drive.read(place, offsetBytes, target, isBackground);
    expect(content.subarray(offsetBytes, offsetBytes + lengthBytes).equals(target)).toBe(true);
    io.pool.give(target);
    return clock.monotonicMs() - beganMs;
  };
  for (let count = 0; count < 16; count++) await run(read(0, 4096, false));
  io.requests.length = 0;
  return { clock, random, io, node, drive, fragment, run, read };
}

async function besideMovers(moverCount: number, thinkMsMax: number) {
  const { clock, random, drive, fragment, run, read } = await start();
  const [timesMs, readCount]: [number[], number] = [[], 300];
  let movedMib = 0;
  const move = async () => {
    for (; timesMs.length < readCount; movedMib++) {
      const place = await drive.store(fragment.subarray(0, mib), 1, true);
      await read(0, mib, true, place);
      await drive.free(place, mib, 1);
    }
  };
  const use = async () => {
    while (timesMs.length < readCount) {
      timesMs.push(await read(Math.floor(random.next() * 1024) * 4096, 4096, false));
      await pause(clock, Math.floor(random.next() * thinkMsMax));
    }
  };
  await run(Promise.all([use(), ...Array.from({ length: moverCount }, move)]));
  return { p99Ms: timesMs.sort((one, other) => one - other)[0.99 * readCount - 1], mibPerSec: (1000 * movedMib) / clock.monotonicMs() };
}

test.each([1, 40])("data moves, and the slowest reads take at most twice as long; pauses of up to %i ms", async (thinkMsMax) => {
  const [resting, moving] = [await besideMovers(0, thinkMsMax), await besideMovers(4, thinkMsMax)];
  expect(moving.p99Ms / resting.p99Ms).toBeLessThanOrEqual(2);
  expect(moving.mibPerSec).toBeGreaterThan(2);
});

test("background reads are sorted and joined, and a bad sector fails only its own", async () => {
  const { io, run, read } = await start();
  await run(Promise.all([3072, 64, 1024, 0, 200, 60].map((atKib) => read(atKib * kib, 64 * kib, true))));
  expect(io.requests.map((request) => request.map((bytes) => bytes / kib).join("+"))).toEqual(["0+264", "1024+64", "3072+64"]);
  io.setRules([1, 1].map((nth) => ({ on: "read", nth, fail: "IO" })));
  const results = await run(Promise.allSettled([read(0, 4096, true), read(4096, 4096, true)]));
  expect(results.map(({ status }) => status)).toEqual(["rejected", "fulfilled"]);
});

test("requests are large without users, and short after a read by a drive thread", async () => {
  const { io, clock, node, run, read } = await start();
  clock.advance(60_000);
  await run(read(0, 2 * mib, true));
  expect(io.requests.splice(0)).toHaveLength(1);
  node.takeThreadReads = () => [0, 1];
  await run(read(0, 2 * mib, true));
  expect(io.requests).toHaveLength(4);
});

test.each([
  ["hdd", false],
  ["ssd", true],
])("a drive of class %s that seeks (%s) gets all requests at once", async (driveClass, isSeeking) => {
  const { io, run, read } = await start(driveClass, isSeeking);
  const reads = Promise.all([read(mib, mib, true), read(0, mib, true)]);
  await setImmediate();
  expect(io.requests.flat()).toEqual([mib, mib, 0, mib]);
  await run(reads);
});

test("users who never pause do not starve background work", async () => {
  const { clock, run, read } = await start();
  const users = Array.from({ length: 32 }, async () => {
    while (clock.monotonicMs() < 4_000) await read(0, 4096, false);
  });
  const [timesMs] = await run(Promise.all([Promise.all([1, 2, 3].map(() => read(0, 4 * mib, true))), ...users]));
  expect(Math.max(...timesMs)).toBeLessThan(3_000);
});

test("a new term hurries the writes that wait, and makes the containers of both lifetimes old", async () => {
  const { clock, drive, fragment, run, read } = await start();
  const [storing, beganMs] = [drive.store(fragment, 1, true), clock.monotonicMs()];
  await setImmediate();
  await run(drive.beginTerm(2));
  expect(clock.monotonicMs() - beganMs).toBeLessThan(100);
  expect([await drive.listOld(), drive.unusedBytes]).toEqual([[1, 2], 0]);
  await run(read(0, 4 * mib, false, await storing));
  expect(await run(drive.store(fragment, 2, true))).toEqual({ container: 3, offsetBytes: 0 });
});
