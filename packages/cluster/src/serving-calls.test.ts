/** When a node reports that the majority is lost. */
import { expect, test } from "vitest";
import { lostMajority } from "./serving-calls.ts";

test("the majority is lost with half of the voters, and not by a fail-over", () => {
  expect(lostMajority([1, 2, 3], (node) => node !== 1)).toBeNull();
  expect(lostMajority([1, 2, 3], (node) => node === 1)).toContain("2, 3 cannot be reached");
  expect(lostMajority([1, 2], (node) => node === 1)).toContain("2 cannot be reached");
});
