/** A schedule passes over its locked snapshots. */
import { rootInode } from "@cfs/core";
import { expect, test } from "vitest";
import { expiredOf, replacedNext } from "../snapshots/schedule-plan.ts";

test("a locked snapshot neither expires nor makes room for the next one", () => {
  const schedule = { root: rootInode, path: "/", everyMs: 60_000, keepCount: 1, keepDailyCount: 0 };
  const made = (timeMs: number) => ({ root: rootInode, timeMs, isScheduled: true });
  const all = [{ ...made(1), lock: { untilSec: 0, isHeld: true } }, made(2), made(3)];
  expect([expiredOf(schedule, all), replacedNext(schedule, all, 4)]).toEqual([[made(2)], made(2)]);
});
