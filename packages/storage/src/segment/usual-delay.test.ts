import { expect, test } from "vitest";
import { UsualDelay } from "./usual-delay.ts";

test.each([
  [[900], 0],
  [[5, 900], 5],
  [[5, 6, 7, 900, 900, 900], 7],
  [[5, 6, 400, 500, 600, 900], 400],
  [[9_000, 9_000, 9_000], 1_500],
])("nodes that have needed %j ms usually need %d, for at most half a minute", (peaks, wanted) => {
  const delay = new UsualDelay();
  for (const [node, peak] of peaks.entries()) for (const tookMs of [1, peak, 2]) delay.note(node, tookMs, 1_000);
  expect([1_000, 29_000, 30_000].map((nowMs) => delay.ms(nowMs))).toEqual([wanted, wanted, 0]);
});
