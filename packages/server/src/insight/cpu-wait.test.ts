import { expect, test } from "vitest";
import { slowdownBetween } from "./cpu-wait.ts";

test.each([
  ["is busy on its own core", 1_000, 0, 1],
  ["gets a tenth of a core", 100, 900, 10],
  ["mostly sleeps", 2, 100, 1],
  ["was stopped", 0, 0, 1],
])("a thread that %s", (_what, ranMs, waitedMs, slowdown) => {
  expect(slowdownBetween({ atMs: 0, ranMs: 0, waitedMs: 0 }, { atMs: 1_000, ranMs, waitedMs })).toBe(slowdown);
});
