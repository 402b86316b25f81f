import { Census } from "@cfs/engine";
import { Planner } from "@cfs/storage";
import { expect, test } from "vitest";
import { whyNeeded } from "./drive-removal.ts";

/** Each server has one drive. The first ones have a fragment of 100 bytes, and the first goes. */
function why(k: number, m: number, free: number[]): string | null {
  const table = free.map((_, index) => ({ index, node: index + 1, presence: "here", isLeaving: false, isExpected: true }));
  const census = new Census(new Planner(table, table.length), false);
  const places = table.slice(0, k + m).map(({ index }) => ({ drive: index, container: 1 }));
  census.add({ id: 1, k, m, hasOwnCode: true, places, fragmentBytes: 100, liveBytes: 100 * k });
  const spaces = free.map((freeBytes, drive) => ({ drive, freeBytes, reserveBytes: 0 }));
  return whyNeeded({ table, census, spaces }, ({ index }) => index === 0);
}
const times = (count: number, bytes: number): number[] => Array.from({ length: count }, () => bytes);

test("a server may go if the others have the space for a narrower code", () => {
  expect(why(8, 2, times(10, 20))).toBeNull();
  expect(why(8, 2, times(10, 15))).toBe("narrower codes for 9 servers need 42 B more, and 35 B would be free");
  expect(why(8, 2, times(10, 12))).toMatch(/the remaining 9 servers can hold 784 B as 7\+2/);
});

test("free space counts only where a fragment may go", () => {
  expect(why(8, 2, [...times(10, 0), 100])).toBeNull();
  expect(why(8, 2, [...times(10, 500), 50])).toMatch(/can hold 400 B as 8\+2/);
});

test("no drain costs a copy that a setting has asked for", () => {
  expect(why(1, 1, times(7, 500))).toBeNull();
  expect(why(1, 6, times(7, 500))).toBe("100 B are stored copies:7 to survive 6 losses, and only 6 servers would remain");
});
