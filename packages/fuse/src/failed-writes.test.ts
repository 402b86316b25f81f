/** Which truncates count as the kernel's own. */
import { expect, test } from "vitest";
import { FailedWrites } from "./failed-writes.ts";

test.each([
  { isInWrite: true, isShared: true, verdicts: [true, true] },
  { isInWrite: false, isShared: true, verdicts: [false, false] },
  { isInWrite: null, isShared: true, verdicts: [true, false] },
  { isInWrite: true, isShared: false, verdicts: [false, false] },
])("two truncates after a failed write: %j", async ({ isInWrite, isShared, verdicts }) => {
  const writes = new FailedWrites(() => isInWrite);
  await expect(writes.watch(7, 9_000, () => Promise.reject(new Error("full")))).rejects.toThrow("full");
  expect([1, 2].map(() => writes.isHarmful(7, 1, 4_096, isShared))).toEqual(verdicts);
});
