import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { SendWindow } from "./send-window.ts";

/** Keeps the window full for some round trips on a link of this rate, and returns it in seconds. */
function backlogOn(window: SendWindow, clock: ManualClock, bytesPerSecond: number, rounds: number): number {
  for (let seq = 1; seq <= rounds; seq++) {
    const aheadBytes = Math.min(window.amount, 64 << 20);
    window.submitted(seq, aheadBytes);
    clock.advance(2 + (1000 * aheadBytes) / bytesPerSecond);
    window.progress(seq);
  }
  return window.amount / bytesPerSecond;
}

test.each([500e3, 1.25e6, 12e6, 50e6])("the backlog settles at one second on a link of %i bytes per second", (rate) => {
  const clock = new ManualClock();
  expect(backlogOn(new SendWindow(clock), clock, rate, 4)).toBeCloseTo(1, 1);
});

test("a fast link is open after three round trips, and one that has become slow after one", () => {
  const clock = new ManualClock();
  const window = new SendWindow(clock);
  backlogOn(window, clock, 1e9, 3);
  expect(window.amount).toBeGreaterThanOrEqual(64 << 20);
  expect(backlogOn(window, clock, 2e6, 1)).toBeCloseTo(1, 1);
});

test("a quick small command proves no fast link, and a pause forgets one", () => {
  const clock = new ManualClock();
  const window = new SendWindow(clock);
  const bytes = window.amount;
  window.submitted(1, 60_000);
  window.progress(1);
  expect(window.amount).toBe(bytes);
  backlogOn(window, clock, 1e9, 3);
  clock.advance(6_000);
  window.submitted(9, 1_000);
  expect(window.amount).toBe(bytes);
});
