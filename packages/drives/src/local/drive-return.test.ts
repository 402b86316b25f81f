/** When a drive that failed is taken back, and when not yet. */
import { silentLogger } from "@cfs/core";
import type { ClusterId, NodeId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { Drive, FaultyIo, MemoryIo, seededRandom } from "@cfs/storage";
import { beforeEach, expect, test } from "vitest";
import { DriveReturn } from "./drive-return.ts";
import type { LostDrive } from "./drive-return.ts";

const owner = { clusterId: "c1".repeat(16) as ClusterId, nodeId: "0d".repeat(16) as NodeId };

let clock: ManualClock;
let io: FaultyIo;
let lost: LostDrive[];
let back: string[];
let returns: DriveReturn;

beforeEach(async () => {
  clock = new ManualClock();
  io = new FaultyIo({ io: new MemoryIo({ random: seededRandom(1) }), clock });
  const random = seededRandom(2);
  lost = [];
  back = [];
  for (const path of ["/d1", "/d2"]) {
    await io.makeDirectory(path);
    const { driveId } = await Drive.format({ io, clock, random, lock: () => ({ release: () => undefined }) }, path, owner);
    lost.push({ driveId, path });
  }
  returns = new DriveReturn({
    io,
    random,
    clock,
    lost: () => lost,
    bringBack: async (drive) => {
      back.push(drive.path);
      lost = lost.filter((one) => one !== drive);
    },
    logger: silentLogger,
  });
  returns.start();
});

test("a drive comes back when it can be written and read, without a word from anybody", async () => {
  io.setRules([{ on: "write", path: "/d1/**", fail: "READ_ONLY" }]);
  await clock.run(10_000);
  expect(back).toEqual(["/d2"]);
  io.setRules([]);
  await clock.run(4_000);
  expect(back).toEqual(["/d2", "/d1"]);
});

test("a directory that is gone, or holds another drive, is no drive that came back", async () => {
  const [one, two] = lost as [LostDrive, LostDrive];
  lost = [
    { driveId: one.driveId, path: "/nowhere" },
    { driveId: one.driveId, path: two.path },
  ];
  await clock.run(60_000);
  expect(back).toEqual([]);
});

test("one that hangs is asked once, and again when it has answered", async () => {
  lost = lost.slice(0, 1);
  io.setRules([{ on: "open", path: "/d1/identity.json", fail: "slow", delayMs: 600_000 }]);
  await clock.run(300_000);
  expect([back, io.faultCount]).toEqual([[], 1]);
  io.setRules([]);
  await clock.run(310_000);
  expect(back).toEqual(["/d1"]);
});

test("one that fails again and again waits longer each time, and a day later no more", async () => {
  const [drive] = lost as [LostDrive];
  const waits: number[] = [];
  for (let failure = 0; failure < 5; failure++) {
    [lost, back] = [[drive], []];
    returns.noteFailure(drive.driveId);
    const beganMs = clock.monotonicMs();
    while (back.length === 0) await clock.run(1_000);
    waits.push(Math.round((clock.monotonicMs() - beganMs) / 1_000));
  }
  expect(waits.map((seconds, at) => seconds >= 3 * 4 ** at && seconds <= 3 * 4 ** at + 4)).toEqual([true, true, true, true, true]);
  clock.advance(86_400_000);
  [lost, back] = [[drive], []];
  returns.noteFailure(drive.driveId);
  await clock.run(7_000);
  expect(back).toEqual(["/d1"]);
});
