import { expect, test } from "vitest";
import { chooseDrives, chooseSpare, fragmentsPerNode, layoutFor, layoutOver, survivesNode } from "./placement.ts";
import type { PlacedDrive } from "./placement.ts";

/** Nodes with so many drives each. */
function nodes(...counts: readonly number[]): PlacedDrive[] {
  return counts.flatMap((count, node) => Array.from({ length: count }, () => node + 1)).map((node, index) => ({ index, node }));
}

test("the layout follows the number of healthy drives", () => {
  expect([0, 1, 2, 3, 5, 6, 20].map((count) => layoutFor(count))).toEqual([
    null,
    { k: 1, m: 0 },
    { k: 1, m: 1 },
    { k: 2, m: 1 },
    { k: 2, m: 1 },
    { k: 4, m: 2 },
    { k: 4, m: 2 },
  ]);
});

test("a segment gets different drives, or none when there are too few", () => {
  for (let segment = 1; segment < 200; segment++) {
    const chosen = chooseDrives(nodes(8), 6, segment);
    expect(new Set(chosen).size).toBe(6);
  }
  expect(chooseDrives(nodes(3), 6, 1)).toBeNull();
});

test("drives share the load, and one that goes moves only what was on it", () => {
  const drives = nodes(10);
  const load = new Map<number, number>();
  let moved = 0;
  for (let segment = 1; segment <= 2000; segment++) {
    const before = chooseDrives(drives, 6, segment) ?? [];
    for (const drive of before) load.set(drive, (load.get(drive) ?? 0) + 1);
    const after =
      chooseDrives(
        drives.filter(({ index }) => index !== 3),
        6,
        segment,
      ) ?? [];
    moved += after.filter((drive) => !before.includes(drive)).length;
    if (!before.includes(3)) expect(after).toEqual(before);
  }
  for (const count of load.values()) expect(count).toBeGreaterThan(1050);
  expect(moved).toBe(load.get(3));
});

test("a node of six drives keeps two fragments to spare while drives are missing", () => {
  expect([6, 5, 4, 3].map((count) => layoutFor(count, 6))).toEqual([
    { k: 4, m: 2 },
    { k: 3, m: 2 },
    { k: 2, m: 2 },
    { k: 2, m: 1 },
  ]);
  expect([5, 4, 3].map((count) => layoutFor(count, 5))).toEqual([
    { k: 2, m: 1 },
    { k: 2, m: 1 },
    { k: 2, m: 1 },
  ]);
});

test.each([
  ["one node", [6], "4+2", false],
  ["six nodes with a drive each", [1, 1, 1, 1, 1, 1], "4+2", true],
  ["three nodes with two drives each", [2, 2, 2], "4+2", true],
  ["three nodes with a drive each", [1, 1, 1], "2+1", true],
  ["two nodes with three drives each", [3, 3], "2+2", true],
  ["two nodes with a drive each", [1, 1], "1+1", true],
  ["a large node and a small one", [6, 1], "1+1", true],
  ["a large node and two small ones", [10, 1, 1], "2+1", true],
] as const)("%s", (_what, counts, layout, survives) => {
  const drives = nodes(...counts);
  const found = layoutOver(drives) ?? expect.unreachable("there are drives");
  expect([`${found.k}+${found.m}`, survivesNode(drives, found)]).toEqual([layout, survives]);
});

test("while one of three nodes with two drives is away, the others can lose one more", () => {
  const left = nodes(2, 2);
  const layout = layoutOver(left, 6) ?? expect.unreachable("there are drives");
  expect(layout).toEqual({ k: 2, m: 2 });
  expect(fragmentsPerNode(left, 4)).toBe(2);
});

test("a spare drive is one of the node with the fewest fragments", () => {
  for (let segment = 1; segment < 100; segment++) {
    expect(chooseSpare(nodes(2, 2, 2), nodes(2, 1, 2), segment, 2)?.node).toBe(2);
  }
  expect(chooseSpare([], nodes(1), 1, 2)).toBeNull();
});
