/** The time after which a read is hedged. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { ReadPace } from "./read-pace.ts";

test("disks beside a much used SSD have limits of their own", () => {
  const pace = new ReadPace(new ManualClock());
  for (let round = 0; round < 20; round++) {
    pace.observe(7, 1);
    pace.observe(45, 2);
    for (let count = 0; count < 10; count++) pace.observe(0.2, 0);
  }
  expect([pace.patienceMsOf(0), pace.patienceMsOf(1), pace.patienceMs]).toEqual([50, 150, 150]);
  expect(pace.patienceMsOf(2)).toBeGreaterThan(8 * 45);
  for (let count = 0; count < 40; count++) pace.observe(0.2, 1 + (count % 2));
  expect([pace.patienceMsOf(2), pace.patienceMs]).toEqual([50, 50]);
});
