import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { EpochChanges } from "./epoch-changes.ts";

const well = { isUp: true, hasOffered: true, isResting: false, isInMaintenance: false, isLeaving: false };

test("a server that loses all its shards is named with its first fault, which counts only once", () => {
  const clock = new ManualClock();
  const changes = new EpochChanges(clock);
  expect(changes.changeTo([1, 2, 3], () => well)).toBeNull();
  changes.noteServing(7, [1, 2, 3, 3]);
  changes.noteFault(2, "does not answer");
  changes.noteFault(2, "has lost its connection");
  clock.advance(6_000);
  expect(changes.changeTo([1, 1, 1, 3], () => well)).toEqual({
    losses: [{ node: 2, why: "does not answer", isPlanned: false }],
    pausedMs: 6_000,
  });
  changes.noteServing(9, [1, 2, 3, 3]);
  expect(changes.changeTo([1, 1, 1, 3], () => ({ ...well, isUp: false }))?.losses).toMatchObject([{ why: "is down" }]);
});

test.each([
  [{ hasOffered: false }, "does not answer in time", false],
  [{ isResting: true }, "has a journal that is slow or full", false],
  [{ isResting: true, isInMaintenance: true }, "is in maintenance", true],
  [{ isLeaving: true }, "is being taken out", true],
])("a new coordinator finds the cause in the state of the server: %j", (standing, why, isPlanned) => {
  const changes = new EpochChanges(new ManualClock());
  changes.noteServing(7, [1, 2, 0]);
  expect(changes.changeTo([2, 2, 2], () => ({ ...well, ...standing }))?.losses).toEqual([{ node: 1, why, isPlanned }]);
});
