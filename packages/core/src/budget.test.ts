import { expect, test } from "vitest";
import { budgetBaseBytes, budgetBytesMax, budgetBytesMin, budgetOf, smallBudget, windowsOf } from "./budget.ts";
import type { Budget } from "./budget.ts";

const gibibyte = 2 ** 30;

/** With three copies of the state, four workers, and a heap that is 60 % garbage. */
function sumOf({ recordBytes, workBytes, stateCacheBytes, writeBufferBytes, poolBytes, transferBytes }: Budget): number {
  return 1.6 * (recordBytes + 4 * workBytes) + stateCacheBytes + 6 * writeBufferBytes + poolBytes + 2 * transferBytes;
}

test("the shares grow with the total, and together by less than it", () => {
  let before = budgetOf(budgetBytesMin);
  for (let totalBytes = budgetBaseBytes; totalBytes <= budgetBytesMax; totalBytes = Math.floor(1.1 * totalBytes)) {
    const budget = budgetOf(totalBytes);
    for (const name of Object.keys(budget) as (keyof Budget)[]) expect(budget[name], name).toBeGreaterThanOrEqual(before[name]);
    expect(sumOf(budget) - sumOf(smallBudget)).toBeLessThanOrEqual(totalBytes - budgetBaseBytes);
    expect(budget.recordBytes + 4 * budget.workBytes).toBeLessThan(budget.heapBytes / 2);
    expect(budget.poolBytes % (4 << 20)).toBe(0);
    before = budget;
  }
});

test("a small server has small shares, and a large one uses its memory", () => {
  expect(budgetOf(384 << 20)).toMatchObject({ heapBytes: 192 << 20, stateCacheBytes: 16 << 20, poolBytes: 64 << 20 });
  expect(budgetOf(128 * gibibyte).stateCacheBytes).toBeGreaterThan(60 * gibibyte);
});

test.each([
  [1, 0, 0, [4, 4, 1]],
  [1, 6, 0, [24, 12, 2]],
  [1, 0, 6, [48, 24, 3]],
  [0.5, 60, 0, [24, 24, 1]],
  [64, 60, 0, [240, 120, 16]],
])("the windows of %d GiB, %d disks and %d flash drives are %j", (size, diskCount, flashCount, windows) => {
  expect(Object.values(windowsOf(budgetOf(size * gibibyte), { diskCount, flashCount }))).toEqual(windows);
});
