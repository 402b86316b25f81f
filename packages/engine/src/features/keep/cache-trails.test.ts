/** Which changes a trail takes off the marks of a cache. */
import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { CacheTrails } from "./cache-trails.ts";
import type { ShardTrail } from "./cache-trails.ts";

const [own, other, gone] = [10, 20, 30] as InodeNumber[];
const at = (count: number) => ({ names: count, resizes: count, grownKib: count });
const walked = { ...at(100), settings: 1, root: own, beganMs: 0, countedMs: 0, bytes: 0, fileCount: 0, nextExpiryMs: 0 };
const empty = { shard: 1, settings: 1, before: at(100), after: at(100), directories: [], moves: [], strayKib: 0 };

test.each<[string, Partial<ShardTrail>, number | undefined]>([
  ["a write to another cache", { directories: [[other, at(5)]] }, 105],
  ["an own write", { directories: [[own, at(5)]] }, 100],
  ["a write to a deleted directory", { directories: [[gone, at(5)]] }, 100],
  ["a trail that overlaps the last one", { before: at(98), directories: [[other, at(5)]] }, 100],
  ["a file from another cache", { moves: [{ from: other, to: own, kib: 7, hasDirectory: false }] }, 93],
  ["files that a full trail does not name", { strayKib: 7 }, 93],
  ["a directory from another cache", { moves: [{ from: other, to: own, kib: 0, hasDirectory: true }] }, undefined],
])("%s", async (_name, trail, grownKib) => {
  const trails = new CacheTrails({ inode: async () => null });
  await trails.follow([empty], [own, other]);
  const discount = await trails.follow([{ ...empty, ...trail }], [own, other]);
  expect(discount(walked)?.grownKib).toBe(grownKib);
});
