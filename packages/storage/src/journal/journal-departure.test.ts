/** A drive that its owner takes away is no failure, and one that comes back is of use again. */
import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import { appendOne, bedWith, durable, openOn, payloadOf, quiet, replayAll } from "./testing/journal-bed.ts";
import type { Bed } from "./testing/journal-bed.ts";
import type { Journal } from "./journal.ts";

async function fill(journal: Journal, bed: Bed, count: number): Promise<void> {
  for (let number = 0; number < count; number++) appendOne(journal, 100);
  await durable(journal, bed, journal.lastIndex);
}

test("a drive is an error in the log when it fails, and none when its owner takes it away", async () => {
  const bed = await bedWith({ driveCount: 4 });
  const journal = await openOn(bed);
  await fill(journal, bed, 5);
  journal.dropDrive("0".padStart(32, "d"), new CfsError("NO_DEVICE", "drive 0 leaves"));
  await fill(journal, bed, 5);
  expect([bed.failed, bed.errors]).toEqual([["/d0"], []]);
  bed.io.setRules([{ on: "write", path: "/d1/**", fail: "IO" }]);
  await fill(journal, bed, 5);
  expect([bed.failed, bed.errors]).toEqual([["/d0", "/d1"], ["the journal no longer uses a drive"]]);
  await journal.close();
});

test("nothing is acknowledged on a lone drive that the owner refuses", async () => {
  const bed = await bedWith({ driveCount: 2 });
  const refusal = new CfsError("IO", "the note cannot be changed");
  bed.onLoneCopy = (driveId) => {
    if (driveId !== null) throw refusal;
  };
  const journal = await openOn(bed);
  await fill(journal, bed, 5);
  bed.io.setRules([{ on: "write", path: "/d1/**", fail: "IO" }]);
  appendOne(journal, 100);
  await expect.poll(() => bed.broken).toBe(refusal);
  await quiet();
  expect([bed.durableIndex, journal.durableIndex]).toEqual([5, 5]);
  await journal.close();
});

/** Appends until there are `count` files; says where each record lies. */
async function fillFiles(journal: Journal, bed: Bed, count: number): Promise<ReturnType<typeof appendOne>[]> {
  const places = [];
  while (journal.files().length < count) {
    places.push(appendOne(journal, 9_000));
    await durable(journal, bed, journal.lastIndex);
  }
  return places;
}

test("a drive that comes back brings the only copy of a file along, and gets its part of all others", async () => {
  const bed = await bedWith({ driveCount: 6 });
  const journal = await openOn(bed, { copyCount: 2, cacheBytes: 16 * 1024 });
  const places = await fillFiles(journal, bed, 6);
  const newest = journal.files().at(-1)?.driveIds ?? [];
  const file = journal.files().find(({ driveIds }) => driveIds.every((id) => !newest.includes(id))) ?? expect.unreachable("files go round");
  const place = places.find(({ fileId }) => fileId === file.fileId) ?? expect.unreachable("the file has records");
  for (const driveId of file.driveIds) journal.dropDrive(driveId, new CfsError("TIMED_OUT", "it hangs"));
  await expect(journal.readPayload(place.fileId, place.recordOffsetBytes)).rejects.toThrow(/CORRUPT/);
  expect(bed.broken).toBeNull();

  const back = bed.drives.find(({ driveId }) => driveId === file.driveIds[0]) ?? expect.unreachable("it is a drive");
  await journal.addDrive(back);
  expect(await journal.readPayload(place.fileId, place.recordOffsetBytes)).toEqual(payloadOf(place.index, 9_000));
  expect(await journal.protect()).toBeGreaterThan(0);
  expect(journal.files().every(({ driveIds }) => driveIds.length === 2)).toBe(true);
  await journal.close();
  const again = await openOn(bed);
  expect((await replayAll(again)).length).toBe(places.length);
  await again.close();
});
