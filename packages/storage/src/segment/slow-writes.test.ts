/** When the last fragments of a segment count as late. */
import { expect, test } from "vitest";
import { whenStragglersAreLate } from "./slow-writes.ts";

/** The time at which they are late, if the process stands still until `pausedMs`. */
function lateAtMs(mostMs: number, pausedMs: number): number | null {
  const timers: { dueMs: number; call: () => void }[] = [];
  let nowMs = 0;
  let lateMs: number | null = null;
  const after = (delayMs: number, call: () => void) => {
    timers.push({ dueMs: nowMs + delayMs, call });
    return () => undefined;
  };
  whenStragglersAreLate({ after }, mostMs, () => (lateMs = nowMs));
  for (const { dueMs, call } of timers) {
    nowMs = Math.max(dueMs, pausedMs);
    call();
  }
  return lateMs;
}

test("stragglers get 300 ms, or four times as long as the others", () => {
  expect([lateAtMs(1, 0), lateAtMs(200, 0)]).toEqual([300, 800]);
});

test("after a pause of this process, their answers are heard first", () => {
  expect(lateAtMs(1, 400)).toBeGreaterThan(600);
});
