import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { RootFiles } from "./root-files.ts";
import type { RootFilesParts } from "./root-files.ts";

/** Of files that are made after these pauses: how many leave the first shard. */
function placedCount(pausesMs: readonly number[], remote: RootFilesParts["remote"] = { placesRootFiles: true }): number {
  const clock = new ManualClock({ startMs: 0 });
  const files = new RootFiles({ remote, clock });
  let count = 0;
  for (const pauseMs of pausesMs) {
    clock.advance(pauseMs);
    if (files.slot !== undefined) count++;
    files.noteMade();
  }
  return count;
}

const thousandEvery = (pauseMs: number): number[] => new Array<number>(1_000).fill(pauseMs);

test("a burst places only its first files, however long it lasts", () => {
  expect([0, 5, 250].map((pauseMs) => placedCount(thousandEvery(pauseMs)))).toEqual([32, 32, 1_000]);
});

test("a short pause allows one more file, and a long one the next burst", () => {
  expect([249, 250, 60_000].map((pauseMs) => placedCount([...thousandEvery(0), pauseMs, ...thousandEvery(0)]))).toEqual([32, 33, 64]);
});

test("no file goes to a dark shard", () => {
  expect(placedCount([0], { placesRootFiles: true, dark: { isEmpty: false, has: (place) => place === 1 } })).toBe(0);
});
