/** A server with three small SSDs loses one of its six disks. */
import { expect, test } from "vitest";
import { HealingBed } from "../../testing/healing-bed.ts";

const [ssd, hdd] = [
  { driveClass: "ssd", weight: 1, isAuto: true },
  { driveClass: "hdd", weight: 100, isAuto: true },
];
const drives = [hdd, hdd, hdd, hdd, hdd, hdd, ssd, ssd, ssd];
const addOn = (bed: HealingBed, on: number[]) => bed.add({ k: 4, m: 2, places: on.map((one) => bed.placeOn(one)) });

test.each([
  { stateBytes: 10, freeBytes: 150, rebuilt: 40 },
  { stateBytes: 100, freeBytes: 150, rebuilt: 0 },
  { stateBytes: 400, freeBytes: 550, rebuilt: 40 },
])("SSDs with a state of $stateBytes and $freeBytes of 1000 free take $rebuilt fragments", async ({ stateBytes, freeBytes, rebuilt }) => {
  const bed = new HealingBed({ drives });
  const [{ rooms }, flash, mib] = [bed.store, [6, 7, 8], 1 << 20];
  const [segment] = Array.from({ length: 40 }, () => addOn(bed, [0, 1, 2, 3, 4, 5]));
  await bed.tick();
  rooms.stateBytes = new Map(flash.map((one) => [one, stateBytes * mib]));
  const room = { sizeBytes: 1000 * mib, freeBytes: freeBytes * mib, reserveBytes: 20 * mib };
  rooms.note(new Map(flash.map((one) => [one, room])), { availableBytes: 1, emptyBytes: 2, isAnyLost: true });
  for (const one of flash) bed.setDrive(one, rooms.fullnessOf(one));
  bed.setDrive(0, {}, "lost");
  expect(bed.store.planner.isTooWide(segment)).toBe(rebuilt === 0);
  expect(bed.store.planner.layout).toEqual({ k: rebuilt === 0 ? 3 : 4, m: 2 });
  expect((await bed.tick()).moveBytes).toBe(rebuilt * 4096);
  expect(bed.work.repairer.repaired).toBe(rebuilt);
});

test("the fragments go back to a new disk, at a cost that follows their number", async () => {
  const costs = [];
  for (const otherCount of [100, 1_000]) {
    const bed = new HealingBed({ drives });
    for (let at = 0; at < 100; at++) addOn(bed, [0, 1, 2, 3, 4, 5]);
    await bed.tick();
    bed.setDrive(0, {}, "lost");
    await bed.tick();
    expect(await bed.tick()).toMatchObject({ tolerance: { drives: 2 }, moveBytes: 0 });
    bed.setDrive(0, { isLeaving: true }, "lost");
    bed.setDrive(9, hdd, "away");
    await bed.tick();
    bed.setDrive(9, {});
    for (let at = 0; at < otherCount; at++) addOn(bed, [9, 1, 2, 3, 4, 5]);
    bed.start();
    await bed.tick();
    costs.push(bed.readCount);
    const census = await bed.trueCensus();
    expect([census.loadOf(9).fragments, census.moveBytes, bed.work.repairer.repaired]).toEqual([100 + otherCount, 0, 100]);
  }
  expect(costs[1]).toBeLessThanOrEqual(1.2 * costs[0]);
});

test.each([
  ["an old file system", drives.map((one) => ({ ...one, isAuto: false }))],
  ["classes that need each other", drives.map((one) => ({ ...one, weight: 1 }))],
  ["a full disk", drives.with(0, { ...hdd, isFull: true, isAvoided: true })],
  [
    "a disk in a server with two fragments",
    [...drives, hdd].map((one, at) => ({ ...one, node: [2, 1, 2, 2, 3, 3, 1, 2, 3, 1][at], isKeptForUsers: at === 9 })),
  ],
])("a fragment stays on its SSD with %s", (_, given) => {
  const bed = new HealingBed({ drives: given });
  expect(bed.store.planner.moves(addOn(bed, [6, 1, 2, 3, 4, 5]))).toEqual([]);
});
