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
  expect([after(1, 60_001, 60_001), after(1, 1e6, 11), after(1, -2e6, -19)]).toEqual([61_006, 61_007, 61_008]);
  expect([after(1, 81, 91), after(1, 81, 81)]).toEqual([61_009, 61_170]);
});
