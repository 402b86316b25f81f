import { expect, test, vi } from "vitest";
import { SleepCounter } from "./sleep-counter.ts";

test("a suspend counts, and a wall clock that is set does not", () => {
  const now = { awakeMs: 5, wallMs: 1.7e12, uptimeMs: 90_000 };
  const uptimeMs = vi.fn<() => number>(() => now.uptimeMs);
  const counter = new SleepCounter({ awakeMs: () => now.awakeMs, wallMs: () => now.wallMs, uptimeMs });
  const after = (awakeMs: number, wallMs: number, upMs: number): number => {
    Object.assign(now, { awakeMs: now.awakeMs + awakeMs, wallMs: now.wallMs + wallMs, uptimeMs: now.uptimeMs + upMs });
    return counter.nowMs();
  };
  expect([after(1_000, 1_000, 1_000), uptimeMs.mock.calls.length]).toEqual([1_005, 1]);
  expect([after(0, 60_000, 60_000), after(0, 1e6, 10), after(0, -2e6, -20)]).toEqual([61_005, 61_005, 61_005]);
  expect([after(0, 80, 90), after(0, 80, 80)]).toEqual([61_005, 61_165]);
});
