import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { ClockHand } from "./clock-hand.ts";

async function collectGarbage(): Promise<void> {
  // A WeakRef keeps its target until the end of the turn.
  await setImmediate();
  setFlagsFromString("--expose-gc");
  runInNewContext("gc()");
}

test.each(["delete", "clear"])("a hand that rests keeps no entry alive after a %s", async (way) => {
  const map = new Map([[-1, {}]]);
  const hand = new ClockHand(map);
  const round = (): boolean =>
    hand.sweep(
      () => false,
      () => undefined,
    );
  round();
  const made = Array.from({ length: 10_000 }, (_, key) => {
    const entry = {};
    if (way === "delete") map.delete(key - 100);
    else if (key % 100 === 0) map.clear();
    map.set(key, entry);
    return new WeakRef(entry);
  });
  await collectGarbage();
  expect(made.filter((entry) => entry.deref() !== undefined).length).toBeLessThan(2 * map.size);
  // The hand is still in use, so it was no garbage itself.
  expect(round()).toBe(false);
});

test("a sweep goes on where the last one ended, and meets no entry twice", () => {
  const map = new Map(["a", "b", "c", "d", "e"].map((name) => [name, name]));
  const hand = new ClockHand(map);
  const sweep = (count: number, evicted: string): string => {
    let met = "";
    hand.sweep(
      () => met.length === count,
      (name) => {
        met += name;
        if (evicted.includes(name)) map.delete(name);
      },
    );
    return met;
  };
  expect([sweep(3, "b"), sweep(99, "d"), sweep(99, "ace"), sweep(99, "")]).toEqual(["abc", "deac", "eac", ""]);
});
