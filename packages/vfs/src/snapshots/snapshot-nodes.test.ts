import { inodeNumber, rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { shownNumberOf } from "./snapshot-files.ts";
import { SnapshotNodes } from "./snapshot-nodes.ts";

test("a million files that a kernel knows need few blocks, and none after it has forgotten them", () => {
  const nodes = new SnapshotNodes();
  const taken = Array.from({ length: 1_000_000 }, (_, at) => nodes.take({ cut: 7, ino: inodeNumber(at + 1, at % 65_536), top: 0 }));
  expect(nodes.blockCount).toBe(62);
  for (const node of taken) nodes.forget(node, 1);
  expect(nodes.blockCount).toBe(0);
  expect(() => nodes.placeOf(taken[0] ?? 0)).toThrow("no file of a snapshot");
});

test("each place has its own node number, and each cut its own shown number", () => {
  const nodes = new SnapshotNodes();
  const inodes = [rootInode, 2 ** 30, Number.MAX_SAFE_INTEGER] as InodeNumber[];
  const places = [0, 1, 2_000, 2 ** 32 - 1].flatMap((cut) =>
    inodes.flatMap((ino) => [0 as const, rootInode].map((top) => ({ cut, ino, top }))),
  );
  const taken = places.map((place) => nodes.take(place));
  expect(taken.map((node) => nodes.placeOf(node))).toEqual(places);
  expect(places.map((place) => nodes.take(place))).toEqual(taken);
  const shown = new Set(places.map(shownNumberOf));
  expect(shown.size).toBe(places.length / 2);
  expect([...shown].filter((number) => number < 2n ** 37n || number >= 2n ** 64n)).toEqual([]);
});
