/** Which slots go back when others work through a tree, and when none do. */
import { inodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { HeldLeases } from "./held-leases.ts";
import { TreeSweeps } from "./tree-sweeps.ts";

const largeSlot = 510;

/** The mount has used 1,000 slots in their order. `change` is what another mount does in one. */
function opened(): { readonly sweeps: TreeSweeps; readonly change: (slot: number, inodeCount: number) => number[] } {
  const held = new HeldLeases();
  for (let key = 1; key <= 1_000; key++) held.set({ key, mode: "write", number: key }).usedAt = ++held.useCount;
  const sweeps = new TreeSweeps({ clock: new ManualClock(), held, cachedCountIn: (slot) => (slot === largeSlot ? 10_000 : 10) });
  const change = (slot: number, inodeCount: number): number[] =>
    Array.from({ length: inodeCount }, (_, at) => inodeNumber(at + 1, slot)).flatMap((key) => {
      held.set({ key, mode: "read", number: 1 }).usedAt = slot;
      return sweeps.recalled(key, "none");
    });
  return { sweeps, change };
}

test("a sweep takes the small slots that were used at about the same time", () => {
  const { change } = opened();
  expect([change(500, 3), change(501, 3)]).toEqual([[], []]);
  const keys = change(502, 3);
  expect([400, 480, largeSlot, 520, 600].filter((slot) => keys.includes(slot))).toEqual([480, 520]);
});

test("a mount that replaces one file in each directory takes no other slot", () => {
  const { change } = opened();
  expect(Array.from({ length: 100 }, (_, at) => change(at + 1, 2)).flat()).toEqual([]);
});

test.each([
  { isNeededAgain: false, next: 5 },
  { isNeededAgain: true, next: 10 },
])("a wrong guess delays the next step: %j", ({ isNeededAgain, next }) => {
  const { sweeps, change } = opened();
  for (const key of [1, 2, 3].flatMap((slot) => change(slot, 3))) if (isNeededAgain) sweeps.regained(key);
  expect([4, 5, 6, 7, 8, 9, 10, 11].find((slot) => change(slot, 3).length > 0)).toBe(next);
});
