/** Where new directories go, and which numbers shards give out. */
import { inodeNumber, rootInode, shownInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test } from "vitest";
import { firstCount, grantAfter } from "../state/number-ranges.ts";
import { shardAfter, shardOf, shardOfNewDirectory } from "./placement.ts";
import type { Placement } from "./placement.ts";

const placement: Placement = { shardCount: 256, isScattered: false };
const names = Array.from({ length: 20_000 }, (_, index) => `directory ${index}` as Name);

function shardsOf(parent: { readonly ino: InodeNumber; readonly parent: InodeNumber }, own = placement): number[] {
  return names.map((name) => shardOfNewDirectory(parent, name, own));
}

test("two levels of directories near the root are spread over all shards", () => {
  const top = inodeNumber(5, 77);
  for (const parent of [
    { ino: rootInode, parent: rootInode },
    { ino: top, parent: rootInode },
  ]) {
    const counts = new Array<number>(256).fill(0);
    for (const shard of shardsOf(parent)) (counts[shard] as number) += 1;
    expect(Math.min(...counts)).toBeGreaterThan(40);
    expect(Math.max(...counts)).toBeLessThan(130);
  }
});

test("elsewhere a directory is in the shard of its parent", () => {
  expect(new Set(shardsOf({ ino: inodeNumber(9, 300), parent: inodeNumber(5, 77) }))).toEqual(new Set([300 % 256]));
});

test.for([1, 2, 3, 28, 255, 256, 4_096])("a round visits each of %i shards once", (shardCount) => {
  let shard = 0;
  expect(new Set(Array.from({ length: shardCount }, () => (shard = shardAfter(shard, shardCount)))).size).toBe(shardCount);
});

test("for tests, every directory goes to another shard", () => {
  for (const shardCount of [2, 3, 7]) {
    const shards = shardsOf({ ino: inodeNumber(9, 300), parent: inodeNumber(5, 77) }, { shardCount, isScattered: true });
    expect(shards).not.toContain(300 % shardCount);
    expect(new Set(shards).size).toBe(shardCount - 1);
  }
});

test("one shard has everything", () => {
  expect(new Set(shardsOf({ ino: rootInode, parent: rootInode }, { shardCount: 1, isScattered: true }))).toEqual(new Set([0]));
  expect(shardOf(inodeNumber(9, 300), 1)).toBe(0);
});

test("no two shards give out the same count, and counts grow as slowly as files are made", () => {
  const grants = [0, 1, 2].flatMap((shard) => {
    const superblock = {
      shard,
      shardCount: 3,
      formatVersion: 1,
      clusterId: "",
      nextSegment: 1,
      mapEpoch: 1,
      rulesVersion: 1,
      nodes: [],
      drives: [],
      nextInodeCount: firstCount(shard),
    };
    return Array.from({ length: 20 }, () => {
      const grant = grantAfter(superblock, 8_192);
      superblock.nextInodeCount = grant.next;
      return grant;
    });
  });
  const sorted = grants.toSorted((a, b) => a.begin - b.begin);
  // The root directory has count 1.
  expect(sorted[0]).toMatchObject({ begin: shownInode(rootInode) + 1 });
  for (const [index, { begin, end }] of sorted.entries()) {
    expect(end).toBeGreaterThan(begin);
    expect(sorted[index + 1]?.begin ?? end).toBeGreaterThanOrEqual(end);
  }
  expect(sorted.at(-1)?.end).toBeLessThan(9 * 65_536);
});

test.each([".volumes", ".nfs-stores", ".cfs-s3"])("%s cannot be dark while its parent works", (name) => {
  expect(shardOfNewDirectory({ ino: rootInode, parent: rootInode }, name as never, { shardCount: 64, isScattered: false })).toBe(0);
});
