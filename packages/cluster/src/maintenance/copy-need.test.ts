import { expect, test } from "vitest";
import { copiesFor } from "./copy-need.ts";

test("it takes more than M drives to cost a shard its majority", () => {
  const copies = (voterCount: number) => [1, 2, 3, 8].map((parity) => copiesFor(parity, voterCount, true)).join(" ");
  expect([1, 3, 5].map(copies)).toEqual(["3 3 4 9", "2 2 2 5", "1 1 2 3"]);
});

test("one drive never takes two fragments of a segment along", () => {
  expect(copiesFor(2, 5, false)).toBe(2);
});
