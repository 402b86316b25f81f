/** A drive that hangs, and what becomes of those who wait for it when it is out of service. */
import { CfsError, silentLogger } from "@cfs/core";
import { beforeEach, expect, test } from "vitest";

import { Containers } from "../segment/containers.ts";
import { LocalDrive } from "../segment/local-drive.ts";
import { nativeCodec } from "../segment/native-codec.ts";
import { SegmentStore } from "../segment/segment-store.ts";
import { AbandonableIo } from "./abandonable-io.ts";
import { FaultyIo } from "./faulty-io.ts";
import { openPlain } from "./io.ts";
import { MemoryIo } from "./memory-io.ts";
import { seededRandom } from "./seeded-random.ts";

const gone = new CfsError("NO_DEVICE", "the drive is out of service");

let faulty: FaultyIo;
let io: AbandonableIo;
/** Lets the drive answer. */
let release: () => void;

beforeEach(async () => {
  const held: (() => void)[] = [];
  const after = (_delayMs: number, callback: () => void): (() => void) => {
    held.push(callback);
    return () => undefined;
  };
  release = () => {
    faulty.setRules([]);
    held.splice(0).forEach((callback) => callback());
  };
  faulty = new FaultyIo({
    io: new MemoryIo({ random: seededRandom(1) }),
    clock: { after, monotonicMs: () => 0, wallTime: () => ({ sec: 0, nsec: 0 }) },
  });
  io = new AbandonableIo(faulty);
  for (const path of ["/d1", "/d10", "/d2", "/d3"]) await io.makeDirectory(path);
});

test("whoever waits for it hears that it is gone, its neighbours are as before, and nothing more is sent there", async () => {
  const [file, other] = await Promise.all(["/d1/a", "/d10/a"].map((path) => io.open(path, { ...openPlain, create: true })));
  if (file === undefined || other === undefined) expect.unreachable("two files are open");
  faulty.setRules([{ on: "any", path: "/d1*/**", fail: "slow" }]);
  const [write, late] = [io.write(file, [Buffer.from("x")], 0), io.open("/d1/b", { ...openPlain, create: true })];
  const elsewhere = io.write(other, [Buffer.from("y")], 0);
  io.abandon("/d1", gone);
  await expect(write).rejects.toBe(gone);
  await expect(late).rejects.toBe(gone);
  const count = faulty.faultCount;
  await expect(io.list("/d1")).rejects.toBe(gone);
  await expect(io.syncData(file)).rejects.toBe(gone);
  expect(faulty.faultCount).toBe(count);
  await io.close(file);
  release();
  await elsewhere;
  await io.close(other);
  io.restore("/d1");
  expect(await io.list("/d1")).toEqual(["a", "b"]);
  // The file that opened late was closed: nothing is left to wait for.
  await io.shutDown();
});

test("memory that it may still fill is nobody else's until it has answered", async () => {
  const file = await io.open("/d1/a", { ...openPlain, create: true });
  await io.write(file, [Buffer.alloc(4096, 7)], 0);
  faulty.setRules([{ on: "read", fail: "slow" }]);
  const target = io.pool.take(4096).fill(0);
  const reading = io.read(file, target, 0);
  io.abandon("/d1", gone);
  await expect(reading).rejects.toBe(gone);
  io.pool.give(target);
  const next = io.pool.take(4096).fill(0);
  release();
  await expect.poll(() => target[0]).toBe(7);
  expect(next[0]).toBe(0);
  io.pool.give(next);
  io.pool.assertNoLeak();
});

test("a segment that is being written goes on with the other drives", async () => {
  const fragmentBytes = 64 << 10;
  const store = new SegmentStore({ pool: io.pool, codec: nativeCodec, logger: silentLogger, clusterId: "00".repeat(16) });
  const drives = await Promise.all(
    ["/d1", "/d10", "/d2", "/d3"].map(async (directory, index) =>
      LocalDrive.open(await Containers.open(io, directory), { index, node: 1, term: 1 }),
    ),
  );
  for (const drive of drives) store.addDrive(drive);
  faulty.setRules([{ on: "write", path: "/d2/**", fail: "slow" }]);
  const fragments = io.pool.take(4 * (fragmentBytes + 4096));
  const writing = store.write(7, { k: 2, m: 2 }, fragmentBytes, fragments);
  await expect.poll(() => faulty.faultCount).toBe(1);
  store.removeDrive(2);
  io.abandon("/d2", gone);
  const places = await writing;
  // Container 0 stands for a fragment that was never written.
  expect(places.filter(({ container }) => container === 0).map(({ drive }) => drive)).toEqual([2]);
  io.pool.give(fragments);
  await drives[2]?.containers.close();
  release();
  await expect.poll(() => io.pool.statistics.takenCount).toBe(0);
});
