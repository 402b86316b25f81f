/** The cost of a delete follows its segments, and its first bytes come free early. */
import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { FreeingBed } from "../../testing/freeing-bed.ts";

type Make = (bed: FreeingBed, segmentCount: number) => InodeNumber[];

const oneFile: Make = (bed, count) => [bed.file(count)];
const manyFiles: Make = (bed, count) => Array.from({ length: count / 5 }, () => bed.file(5));
const withClones = (bed: FreeingBed, inos: InodeNumber[]): InodeNumber[] => [...inos, ...inos.map((ino) => bed.clone(ino))];

async function costOf(make: Make, count: number): Promise<{ first: number; each: number }> {
  const bed = new FreeingBed();
  const inos = make(bed, count);
  for (const ino of inos) bed.remove(ino);
  bed.restart();
  expect(bed.reclaimer.remainingBytes).toBeGreaterThanOrEqual(count * 2 ** 21);
  // A few grace times, and not one for each page.
  await bed.pass(12);
  expect([bed.freed.size, bed.state.usage().segments, bed.walk.walks, bed.reclaimer.remainingBytes]).toEqual([count, 0, 0, 0]);
  expect(bed.commandCount).toBeLessThan(inos.length + count / 20);
  return { first: bed.firstFreeReadCount, each: bed.readCount / count };
}

test.each<[string, Make]>([
  ["one file", oneFile],
  ["many files", manyFiles],
  ["one file and its clone", (bed, count) => withClones(bed, oneFile(bed, count))],
  ["many files and their clones", (bed, count) => withClones(bed, manyFiles(bed, count))],
])("%s", async (_name, make) => {
  const [small, large] = [await costOf(make, 1_000), await costOf(make, 3_000)];
  expect(large.first).toBeLessThan(Math.min(10_000, 1.2 * small.first));
  expect(large.each).toBeLessThan(1.2 * small.each);
});

test("thousands of held segments hold up no other, and are looked at slowly", async () => {
  const bed = new FreeingBed();
  bed.isHeld = ({ id }) => id <= 3_000;
  for (const ino of [bed.file(3_000), bed.file(10)]) bed.remove(ino);
  await bed.pass(90);
  expect([bed.freed.size, bed.reclaimer.deadSegments]).toEqual([10, 3_000]);
  bed.readCount = 0;
  await bed.pass(10);
  expect(bed.readCount).toBeLessThan(20_000);
  bed.isHeld = () => false;
  await bed.pass(10);
  expect(bed.freed.size).toBe(3_010);
});
