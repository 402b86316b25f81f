import { ManualClock } from "@cfs/core/testing";
import { seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { Scheduler } from "./scheduler.ts";

test("with one timer, each turn comes once and in time, unless it was cancelled", () => {
  const clock = new ManualClock();
  const random = seededRandom(1);
  const timers = new Set<() => void>();
  const scheduler = new Scheduler({
    monotonicMs: () => clock.monotonicMs(),
    after: (delayMs, callback) => {
      expect(timers.size).toBe(0);
      timers.add(callback);
      const cancel = clock.after(delayMs, () => timers.delete(callback) && callback());
      return () => timers.delete(callback) && cancel();
    },
  });
  const waiting = new Set<() => void>();
  const add = (): void => {
    const delayMs = Math.floor(random.next() * 2_000);
    const dueMs = clock.monotonicMs() + delayMs;
    const pace = random.next() < 0.8 ? "loose" : undefined;
    const begin = (): void => {
      expect(waiting.delete(cancel)).toBe(true);
      expect(Math.abs(clock.monotonicMs() - dueMs)).toBeLessThanOrEqual(pace === "loose" ? 126 : 1);
      if (random.next() < 0.3) add();
    };
    const cancel = scheduler.after(delayMs, begin, pace);
    waiting.add(cancel);
  };
  for (let nowMs = 0; nowMs < 50_000; nowMs++) {
    if (nowMs < 30_000 && random.next() < 0.01) add();
    const [oldest] = waiting;
    if (nowMs < 30_000 && random.next() < 0.002 && oldest !== undefined && waiting.delete(oldest)) oldest();
    clock.advance(1);
  }
  expect([waiting.size, timers.size]).toEqual([0, 0]);
});
