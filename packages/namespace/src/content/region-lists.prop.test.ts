/** Runs and bitmaps of regions against a set of numbers, and what a new region costs. */
import { rootInode } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import { kindRange } from "../format/keys.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { rulesWithBitmaps } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import type { KvStateOptions } from "../state/record-caches.ts";
import { regionNumbers } from "../testing/arbitraries.ts";
import { runs } from "../testing/runs.ts";
import { reservedSource } from "./extents.ts";

const context = { clientId: null, payloadIndex: null };
const everything = { begin: 0, end: Infinity, countMax: Infinity, isBackward: false };

class Bed {
  readonly kv = new MemoryKv();
  readonly state: KvState;

  constructor(version: number, options: Partial<KvStateOptions> = {}) {
    this.state = new KvState(this.kv, options);
    const time = { sec: 1, nsec: 0 };
    applyCommand(this.state, { type: "format", clusterId: "c", shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time }, context);
    this.raise(version);
  }

  raise(version: number): void {
    applyCommand(this.state, { type: "raiseRules", version }, context);
  }

  set(index: number, isThere = true): void {
    this.state.setRegion(rootInode, index, isThere ? { extents: [{ offsetBytes: 0, lengthBytes: 1, source: reservedSource }] } : null);
  }

  /** Returns the bytes that it wrote. */
  flush(): number {
    const batch = this.state.encodeDirty();
    this.kv.write(batch);
    return batch.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
  }

  async count(letter: string): Promise<number> {
    this.flush();
    return (await this.kv.scan({ ...kindRange(letter), limit: 1000 })).length;
  }
}

const searches = fc.record({
  begin: regionNumbers,
  end: fc.oneof(regionNumbers, fc.constant(Infinity)),
  countMax: fc.constantFrom(1, 2, 5, Infinity),
  isBackward: fc.boolean(),
});

test("a search finds what a set of numbers has, and an empty file leaves no record", async () => {
  const steps = fc.array(fc.tuple(regionNumbers, searches, fc.boolean()), { maxLength: 60, size: "max" });
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(0, 2, 8, 256), steps, async (runsMax, moves) => {
      const bed = new Bed(rulesWithBitmaps, { runsMax, others: 2 });
      const set = new Set<number>();
      for (const [index, search, mustFlush] of moves) {
        if (!set.delete(index)) set.add(index);
        bed.set(index, set.has(index));
        if (mustFlush) bed.flush();
        const inside = [...set].filter((one) => one >= search.begin && one < search.end);
        const sorted = inside.toSorted((a, b) => (search.isBackward ? b - a : a - b));
        expect(bed.state.findRegions(rootInode, search)).toEqual(sorted.slice(0, search.countMax));
      }
      expect(bed.state.findRegions(rootInode, everything)).toEqual([...set].toSorted((a, b) => a - b));
      for (const index of set) bed.set(index, false);
      expect([await bed.count("M"), await bed.count("N"), bed.state.damage.size]).toEqual([0, 0, 0]);
    }),
    { numRuns: runs(200) },
  );
});

test("a new region in a file of 5,000 runs writes less than 1 KiB", () => {
  const bed = new Bed(rulesWithBitmaps);
  for (let run = 0; run < 5000; run++) bed.set(run * 100);
  bed.flush();
  bed.set(50);
  expect(bed.flush()).toBeLessThan(1024);
});

test("a dense file has no bitmaps", async () => {
  const bed = new Bed(rulesWithBitmaps);
  for (let index = 0; index < 5000; index++) bed.set(index);
  expect(await bed.count("N")).toBe(0);
});

test("old rules make no bitmaps, and the first change under new rules replaces a long record", async () => {
  const bed = new Bed(rulesWithBitmaps - 1);
  const indexes = [...new Array(6000).keys()].filter((index) => index > 1000 || index % 2 === 0);
  for (const index of indexes) bed.set(index);
  bed.raise(rulesWithBitmaps);
  expect(await bed.count("N")).toBe(0);
  bed.set(6000);
  expect(await bed.count("N")).toBe(5);
  expect(new KvState(bed.kv).findRegions(rootInode, everything)).toEqual([...indexes, 6000]);
});
