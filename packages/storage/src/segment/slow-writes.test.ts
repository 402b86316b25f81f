/** When the last fragments of a segment count as late. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { SlowWrites, whenStragglersAreLate } from "./slow-writes.ts";
import { StoreDrives } from "./store-drives.ts";

/** The time at which they are late, if the process stands still until `pausedMs`. */
function lateAtMs(mostMs: number, pausedMs: number, usualMs = 0): number | null {
  const timers: { dueMs: number; call: () => void }[] = [];
  let nowMs = 0;
  let lateMs: number | null = null;
  const after = (delayMs: number, call: () => void) => {
    timers.push({ dueMs: nowMs + delayMs, call });
    return () => undefined;
  };
  whenStragglersAreLate({ after }, { mostMs, usualMs, hasDisk: false }, () => (lateMs = nowMs));
  for (const { dueMs, call } of timers) {
    nowMs = Math.max(dueMs, pausedMs);
    call();
  }
  return lateMs;
}

test("stragglers get 300 ms, or four times as long as the others", () => {
  expect([lateAtMs(1, 0), lateAtMs(200, 0)]).toEqual([300, 800]);
});

test("on busy servers they get twice what most nodes have needed lately", () => {
  expect(lateAtMs(1, 0, 500)).toBe(1_000);
});

test("after a pause of this process, their answers are heard first", () => {
  expect(lateAtMs(1, 400)).toBeGreaterThan(600);
});

test.each([
  ["ssd", 300],
  ["hdd", 1_200],
])("a write gives up on a drive of class %s beside SSDs after %i ms", async (last, lateMs) => {
  const [clock, drives] = [new ManualClock({ startMs: 0 }), new StoreDrives()];
  drives.setTable(["ssd", "ssd", last].map((driveClass, index) => ({ index, node: index, driveClass })));
  const marks = vi.spyOn(drives, "trySetSlow").mockReturnValue(false);
  const writes = [0, 1, 2].map((index) => ({ target: { index } }));
  const straggler = Promise.withResolvers();
  const watching = new SlowWrites({ clock, drives }).watch(writes, [{}, {}, straggler.promise]);
  await Promise.resolve();
  while (marks.mock.calls.length === 0 && clock.monotonicMs() < 5_000) clock.advance(1);
  expect(clock.monotonicMs()).toBe(lateMs);
  straggler.resolve({});
  await watching;
});
