import { expect, test } from "vitest";
import { looseDelayMs } from "./loose-delay.ts";
import { Periodic } from "./periodic.ts";
import type { Clock } from "./ports.ts";
import { SteadyClock } from "./steady-clock.ts";
import { ManualClock } from "./testing/manual-clock.ts";

test("forty kinds of regular work wake a process four times in a second, and keep their rates", () => {
  const manual = new ManualClock();
  const wakes = new Set<number>();
  const after: Clock["after"] = (delayMs, callback, pace) =>
    manual.after(pace === "loose" ? looseDelayMs(manual.monotonicMs(), delayMs) : delayMs, () => {
      wakes.add(manual.monotonicMs());
      callback();
    });
  using clock = new SteadyClock({ after, monotonicMs: () => manual.monotonicMs(), wallTime: () => manual.wallTime() });
  let runCount = 0;
  for (let at = 0; at < 40; at++) {
    const options = { intervalMs: at % 2 === 0 ? 250 : 1_000, failure: "it failed" };
    new Periodic({ clock, logger: { warn: () => undefined } }, options, () => void runCount++).start();
    manual.advance(7);
  }
  wakes.clear();
  runCount = 0;
  for (let step = 0; step < 10_000; step++) manual.advance(1);
  expect([wakes.size, runCount, clock.lostMs]).toEqual([40, 20 * 40 + 20 * 10, 0]);
});

test("a loose delay is at most 125 ms off, and a short one is exact", () => {
  for (let nowMs = 0; nowMs < 250; nowMs++) {
    expect(Math.abs(looseDelayMs(nowMs, 225) - 225)).toBeLessThanOrEqual(125);
    expect(looseDelayMs(nowMs, 200)).toBe(200);
  }
});
