/**
 * Silent drives by a clock in steps: some of them fail, all of them make everybody wait, and a
 * process that stood still blames none.
 */
import { SteadyClock } from "@cfs/core";
import type { ClusterId, NodeId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { Drive, FaultyIo, MemoryIo, seededRandom } from "@cfs/storage";
import type { FaultRule } from "@cfs/storage";
import { beforeEach, expect, test } from "vitest";
import { DriveWatch } from "./drive-watch.ts";

const owner = { clusterId: "c1".repeat(16) as ClusterId, nodeId: "0d".repeat(16) as NodeId };

let machine: ManualClock;
let io: FaultyIo;
let drives: Drive[];
let driveClock: SteadyClock;
let watch: DriveWatch;
let failed: string[];
let said: string[];
/** What log and state wait for. */
let write: string | null;

beforeEach(async () => {
  machine = new ManualClock();
  io = new FaultyIo({ io: new MemoryIo({ random: seededRandom(1) }), clock: machine });
  const random = seededRandom(2);
  drives = [];
  for (const path of ["/d1", "/d2", "/d3"]) {
    await io.makeDirectory(path);
    drives.push(await Drive.format({ io, clock: machine, random, lock: () => ({ release: () => undefined }) }, path, owner));
  }
  [failed, said, write] = [[], [], null];
  driveClock = new SteadyClock(machine);
  const say = (message: string): void => void said.push(message);
  watch = new DriveWatch({
    io,
    random,
    clock: new SteadyClock(machine),
    driveClock,
    drives: () => drives,
    write: () => write,
    onFailed: ({ path }, { code }) => {
      failed.push(`${path} ${code}`);
      drives = drives.filter((drive) => drive.path !== path);
    },
    logger: { debug: say, info: say, warn: say, error: say },
  });
  watch.start();
});

/** Writes hang, reads are answered: a frozen file system, or a path that failed over. */
const hangs = (path: string, forMs: number): FaultRule => ({ on: "write", path: `${path}/**`, fail: "slow", delayMs: forMs });

test("drives that are all silent make everybody wait, for as long as it takes, and none fails", async () => {
  await machine.run(5_000);
  expect([watch.silentMs, driveClock.isStopped]).toEqual([null, false]);
  io.setRules([hangs("/*", 60_000)]);
  write = "7 3";
  await machine.run(30_000);
  expect([failed, said]).toEqual([[], ["no drive answers: everything waits for them, and none counts as failed"]]);
  expect(watch.silentMs).toBeGreaterThan(27_000);
  // A copy that lags 5 s behind another one is dropped: less than that has counted.
  expect(driveClock.lostMs).toBeGreaterThan(26_000);
  io.setRules([]);
  write = null;
  await machine.run(40_000);
  expect([failed, watch.silentMs, driveClock.isStopped]).toEqual([[], null, false]);
  expect(said.slice(1)).toEqual(["the drives answer again"]);
});

test("some that are silent while another one answers fail after their time, and not before", async () => {
  io.setRules([hangs("/d1", 60_000), hangs("/d3", 60_000)]);
  write = "7 3";
  await machine.run(7_500);
  expect(failed).toEqual([]);
  await machine.run(2_500);
  expect(failed).toEqual(["/d1 TIMED_OUT", "/d3 TIMED_OUT"]);
  write = null;
  await machine.run(60_000);
  expect([failed.length, driveClock.isStopped]).toEqual([2, false]);
});

test("a drive that stays silent when the others answer again fails", async () => {
  io.setRules([hangs("/d1", 90_000), hangs("/d2", 20_000), hangs("/d3", 20_000)]);
  write = "7 3";
  await machine.run(20_000);
  expect(failed).toEqual([]);
  io.setRules([]);
  await machine.run(10_000);
  expect(failed).toEqual(["/d1 TIMED_OUT"]);
});

test("a process that stood still in the middle of its looks blames no drive", async () => {
  io.setRules([{ on: "any", fail: "slow", delayMs: 100 }]);
  for (let round = 0; round < 20; round++) {
    await machine.run(1_000 + round * 50);
    machine.advance(60_000);
  }
  io.setRules([]);
  await machine.run(3_000);
  expect([failed, said]).toEqual([[], []]);
});

test("an identity that is gone or another's fails the drive at the next look; a full drive does not", async () => {
  io.setRules([{ on: "write", path: "/d2/**", fail: "NO_SPACE" }]);
  await io.unlink("/d1/identity.json");
  await machine.run(3_000);
  expect(failed).toEqual(["/d1 NOT_FOUND"]);
});
