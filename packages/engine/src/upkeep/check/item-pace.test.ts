/** The first remaining time of a check is already about right. */
import { expect, test } from "vitest";
import { ItemPace } from "./item-pace.ts";

test.each([0, 50_000])("the wait for the first items does not count, nor do %i of an earlier call", (earlierCount) => {
  let nowMs = 0;
  const pace = new ItemPace({ monotonicMs: () => nowMs });
  const ratios = new Set<number>();
  for (; nowMs < 30_000; nowMs += 250) {
    const doneCount = nowMs <= 8_000 ? 0 : earlierCount + nowMs - 8_000;
    const { remainingMs } = pace.of({ phase: "namespace", doneCount, totalCount: 100_000 });
    ratios.add(remainingMs / (100_000 - doneCount));
  }
  expect([...ratios]).toEqual([0, 1]);
});
