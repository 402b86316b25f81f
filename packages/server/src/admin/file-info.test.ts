import { expect, test } from "vitest";
import { spareDrivesOf } from "./file-info.ts";

test.for([
  [[3], 2],
  [[1], 0],
  [[1, 1, 1], 1],
  [[2, 2, 2], 3],
  [[3, 1, 2], 2],
  [[0, 2, 3], 1],
  [[2, 2], 1],
  [[1, 1, 1, 1, 1], 2],
  [[0, 0, 3], 0],
] as const)("voters with %j copies keep a majority without any %i drives", ([copies, spare]) => {
  expect(spareDrivesOf(copies)).toBe(spare);
});
