/** How long a deletion waits for the clients. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { ViewHolds } from "./view-holds.ts";

test("only a held cut is waited for, and one that an earlier roster has made", () => {
  const clock = new ManualClock();
  const holds = new ViewHolds(clock);
  holds.made(2);
  holds.made(3);
  clock.advance(400);
  holds.answered(3);
  clock.advance(100);
  expect([1, 2, 3].map((cut) => holds.end(new Set([cut])))).toEqual([1_000, 0, 1_400]);
  expect(holds.cuts).toEqual([]);
});
