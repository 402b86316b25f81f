/** How many files the walks of a large cache read, on a made-up directory. */
import { rootInode, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test } from "vitest";
import type { CacheFile } from "./cache-files.ts";
import { Caches } from "./caches.ts";
import type { CachesParts } from "./caches.ts";

const bytes = 1_024;

class Bed {
  readonly files = new Map<number, CacheFile>();
  readonly cache = { root: rootInode, path: "/kv", ttlSec: 0, sizeBytes: 0, isRestored: false };
  readonly marks = { settings: 1, names: 0, resizes: 0, grownKib: 0 };
  nowMs = 1e9;
  readCount = 0;
  caches = this.start();
  #saved: readonly number[] = [];
  #count = 0;

  start(): Caches {
    const list: CachesParts["views"]["list"] = async (_cut, _parent, after, limit) => {
      const inos = Array.from({ length: limit }, (_, at) => (after + 1 + at) as InodeNumber);
      return { entries: inos.map((ino) => ({ ino, name: "" as Name, kind: "file", cookie: ino })), isEnd: after + limit >= this.#count };
    };
    const files: CachesParts["files"] = {
      look: async (names) => {
        const found = names.map(({ ino }) => this.files.get(ino)).filter((file) => file !== undefined);
        this.readCount += found.length;
        return found;
      },
      remove: async (chosen) => chosen.filter(({ ino }) => this.files.delete(ino) && ++this.marks.names > 0),
      trails: async () => [{ shard: 1, settings: 1, before: this.marks, after: this.marks, directories: [], moves: [], strayKib: 0 }],
      savedWalks: () => this.#saved,
      saveWalks: async (amounts) => void (this.#saved = amounts),
    };
    return new Caches({
      views: { list, inode: async () => null },
      files,
      directories: {
        settings: { number: 1, defaults: [], caches: [this.cache] },
        endRestore: async () => undefined,
        placed: async (one) => one,
      },
      // Other directories change all the time.
      usage: () => ({ inodes: this.nowMs, allocatedBytes: 0 }),
      clock: { ...systemClock(), monotonicMs: () => this.nowMs, wallTime: () => ({ sec: this.nowMs / 1000, nsec: 0 }) },
    });
  }

  write(count: number): void {
    for (let left = count; left > 0; left--) {
      const [ino, usedMs] = [++this.#count as InodeNumber, this.nowMs];
      this.files.set(ino, { parent: rootInode, name: `${ino}` as Name, ino, bytes, bornMs: usedMs, changedMs: usedMs, usedMs });
    }
    for (const name of ["names", "resizes", "grownKib"] as const) this.marks[name] += count;
    this.nowMs += 1_000;
  }
}

test.each([5_000, 20_000])("%i files are not read for a start or for other writes, and a new one costs 32 reads", async (count) => {
  const bed = new Bed();
  bed.cache.sizeBytes = count * bytes;
  bed.write(count + 1);
  await bed.caches.round();
  [bed.caches, bed.readCount] = [bed.start(), 0];
  bed.write(0);
  await bed.caches.round();
  expect([bed.readCount, bed.caches.reports[0]?.fileCount]).toEqual([0, bed.files.size]);
  for (let second = 0; second < 100; second++) {
    bed.write(20);
    await bed.caches.round();
    expect(bed.files.size).toBeLessThanOrEqual(count);
    expect(bed.files.size).toBeGreaterThan(0.96 * count);
  }
  expect(bed.readCount / 2_000).toBeLessThan(33);
});

test.each([320, 1_280])("with an age of %i s, a file is read 32 times, and goes a little late", async (ttlSec) => {
  const bed = new Bed();
  bed.cache.ttlSec = ttlSec;
  for (let second = 0; second < ttlSec; second++) bed.write(16);
  for (let second = 0; second < 120; second++) {
    bed.write(16);
    await bed.caches.round();
    expect(bed.files.size).toBeGreaterThanOrEqual(16 * (ttlSec - 1));
    expect(bed.files.size).toBeLessThan(16 * ttlSec * 1.04);
  }
  expect(bed.readCount / (16 * 120)).toBeLessThan(34);
});

test("two walks evict any number of files, the oldest first", async () => {
  const bed = new Bed();
  bed.cache.sizeBytes = 1_500 * bytes;
  for (let second = 0; second < 110; second++) bed.write(1_000);
  await bed.caches.round();
  expect([bed.readCount, bed.files.size, bed.files.keys().next().value]).toEqual([220_000, 1_500, 108_501]);
});
