/** How long a mount keeps a lease that another one waits for. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Turns } from "./turns.ts";
import type { TurnKind } from "./turns.ts";

const key = 65_540;

/** `step` runs once in each millisecond of the turn. */
function lengthOf(kind: TurnKind, step: (turns: Turns, atMs: number) => void): number {
  const clock = new ManualClock();
  const turns = new Turns(clock);
  turns.begin(key, kind);
  let atMs = 0;
  for (; turns.leftMs(key) > 0; atMs++) {
    step(turns, atMs);
    clock.advance(1);
  }
  return atMs;
}

test("a turn is short after an upgrade, and long for a stream", () => {
  const write = (lengthBytes: number) => (turns: Turns) => {
    turns.use(key);
    turns.wrote(key, lengthBytes);
  };
  expect([lengthOf("upgrade", write(100)), lengthOf("usual", write(100)), lengthOf("usual", write(1 << 20))]).toEqual([15, 50, 400]);
});

test("a reader may pause for longer the longer it has read, and a writer may not", () => {
  const useUntil = (endMs: number) => (turns: Turns, atMs: number) => (atMs <= endMs ? turns.use(key) : undefined);
  expect([0, 3, 20, 45].map((endMs) => lengthOf("reading", useUntil(endMs)))).toEqual([4, 10, 36, 50]);
  expect(lengthOf("usual", useUntil(20))).toBe(24);
});

test("a mount that waits for a fetch is not idle, but its turn ends", () => {
  const fetch = (turns: Turns, atMs: number): void => (atMs === 0 ? turns.busyUntil(new Promise(() => undefined)) : undefined);
  expect([lengthOf("usual", () => undefined), lengthOf("usual", fetch)]).toEqual([4, 50]);
});

test("after waits in vain turns are left out, until calls conflict again", () => {
  const clock = new ManualClock();
  const turns = new Turns(clock);
  const isWaitedFor = (isUsed = true): boolean => {
    turns.begin(key);
    if (isUsed) turns.use(key);
    const leftMs = turns.leftMs(key);
    clock.advance(leftMs);
    return turns.leftMs(key) < leftMs;
  };
  expect([...Array(100).keys()].filter(() => isWaitedFor())).toEqual([0, 9, 74]);
  expect([isWaitedFor(false), isWaitedFor()]).toEqual([true, false]);
  turns.conflicts(key);
  expect(isWaitedFor()).toBe(true);
});
