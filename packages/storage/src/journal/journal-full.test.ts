/** A file system that copies on write can lack space for a block that it has. Its drive stays. */
import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import { appendOne, bedWith, durable, openOn, quiet, replayAll } from "./testing/journal-bed.ts";

test.each(["NO_SPACE", "QUOTA"] as const)("a header that meets %s waits, and no drive is dropped", async (code) => {
  const bed = await bedWith({ driveCount: 3 });
  const journal = await openOn(bed);
  await durable(journal, bed, appendOne(journal, 100).index);
  await quiet();
  bed.io.setRules([{ on: "write", fail: code }]);
  // The file that is ready must now name other members.
  journal.dropDrive("0".padStart(32, "d"), new CfsError("NO_DEVICE", "drive 0 leaves"));
  const { index } = appendOne(journal, 100);
  await quiet();
  expect([bed.failed, bed.broken, journal.space.lacksSpace, journal.durableIndex]).toEqual([["/d0"], null, true, index - 1]);
  bed.io.setRules([]);
  bed.clock.advance(1000);
  await durable(journal, bed, index);
  expect([bed.failed, journal.durableIndex]).toEqual([["/d0"], index]);
  await journal.close();
  const again = await openOn(bed, {}, bed.drives.slice(1));
  expect(await replayAll(again)).toHaveLength(2);
  await again.close();
});

test("attempts to begin a file on a full drive leave nothing there", async () => {
  const bed = await bedWith({ driveCount: 3 });
  bed.io.setRules([{ on: "write", path: "/d0/journal/blank-*", fail: "NO_SPACE" }]);
  const journal = await openOn(bed);
  await quiet();
  expect([bed.io.faultCount > 0, bed.failed, await bed.memory.list("/d0/journal")]).toEqual([true, [], []]);
  await journal.close();
});
