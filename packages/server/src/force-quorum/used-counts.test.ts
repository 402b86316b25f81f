/** How far a repair moves the inode counts of each shard. */
import { inodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { UsedCounts } from "./used-counts.ts";

test("a lender does not get back what it has lent", () => {
  expect(new UsedCounts([{}, { loan: { begin: 900_000, end: 983_040 } }]).highestOf(0)).toBe(983_040);
  const used = new UsedCounts([{}, {}]);
  used.note(inodeNumber(2 ** 36, 1));
  expect(used.highestOf(0)).toBe(2 ** 36);
});

test("a shard that has reached the end does not take the others there", () => {
  const used = new UsedCounts([{}, {}]);
  used.note(inodeNumber(2 ** 37 - 5, 1));
  expect([used.highestOf(0), used.highestOf(1)]).toEqual([2 ** 33 - 1, 2 ** 37 - 5]);
});
