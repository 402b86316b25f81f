import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { SharedRound } from "./shared-round.ts";

test("polls share a round, and one that hangs holds up none and leaves no old result", async () => {
  const clock = new ManualClock();
  let count = 0;
  const round = new SharedRound(clock, async () => (++count < 3 ? count : new Promise<number>(() => undefined)));
  const results: (number | null)[] = [];
  for (let at = 0; at < 9; at++) results.push((await Promise.all([round.recent(), round.recent(), clock.run(6_000)]))[0]);
  expect([results, count]).toEqual([[1, 1, 1, 2, 2, 2, null, null, null], 3]);
});
