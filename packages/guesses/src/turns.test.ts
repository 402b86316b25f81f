/** How long a mount keeps a lease that another one waits for. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Turns } from "./turns.ts";

const [slot, key] = [4, 65_540];

/** `step` runs once in each millisecond of the turn. */
function lengthOf(step: (turns: Turns, atMs: number) => void): number {
  const clock = new ManualClock();
  const turns = new Turns(clock);
  turns.begin(key);
  let atMs = 0;
  for (; turns.delays(key, () => undefined); atMs++) {
    step(turns, atMs);
    clock.advance(1);
  }
  return atMs;
}

test("a turn ends when the mount is idle, or after its length", () => {
  const useUntil = (endMs: number) => (turns: Turns, atMs: number) => (atMs <= endMs ? turns.use(key) : undefined);
  expect([0, 20, 100].map((endMs) => lengthOf(useUntil(endMs)))).toEqual([4, 24, 50]);
});

test("a mount that waits for a fetch is not idle, but its turn ends", () => {
  expect(lengthOf((turns, atMs) => (atMs === 0 ? turns.busyUntil(new Promise(() => undefined)) : undefined))).toBe(50);
});

test("a contest for a slot counts for its inodes, and ends", () => {
  const clock = new ManualClock();
  const turns = new Turns(clock);
  const state = () => [turns.isContested(key), turns.isWriter(key), turns.isContested(key + 1)];
  turns.contest(slot, true);
  expect(state()).toEqual([true, true, false]);
  clock.advance(2_000);
  expect(state()).toEqual([true, false, false]);
  clock.advance(8_000);
  expect(state()).toEqual([false, false, false]);
});
