/** Who decides on the number of data threads. */
import { usableCoreCount } from "@cfs/core";
import { expect, test } from "vitest";
import { dataThreadCount } from "./data-threads.ts";

test("a choice comes before the variable, and the variable before the cores", () => {
  expect([dataThreadCount(0, "5"), dataThreadCount(undefined, "5"), dataThreadCount(undefined, "0")]).toEqual([0, 5, 0]);
  expect(dataThreadCount(undefined, "")).toBe(Math.min(usableCoreCount(), 8));
});

test.each(["65", "-1", "1.5", "many"])("the variable %s is rejected", (text) => {
  expect(() => dataThreadCount(undefined, text)).toThrow(`CFS_DATA_THREADS is "${text}": give a number from 0 to 64`);
});
