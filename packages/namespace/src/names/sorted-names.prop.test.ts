/** Sorted names against a model: with changes during scans, and with budgets that are too small. */
import { inodeNumber } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { MemoryKv } from "../kv/memory-kv.ts";
import type { KvEntry, KvRange } from "../kv/ordered-kv.ts";
import { KvState } from "../state/kv-state.ts";
import type { Dirent } from "../state/records.ts";
import { runs } from "../testing/runs.ts";
import { SortedNames } from "./sorted-names.ts";

class WatchedKv extends MemoryKv {
  scanCount = 0;
  during: () => void = () => undefined;

  override async scan(range: KvRange): Promise<readonly KvEntry[]> {
    this.scanCount++;
    this.during();
    const page = await super.scan(range);
    this.during();
    return page;
  }
}

const directories = [inodeNumber(2, 0), inodeNumber(3, 0)] as const;
const file = (count: number): Dirent => ({ ino: inodeNumber(10 + count, 0), kind: "file" });
const text = (units: string[], minLength: number): fc.Arbitrary<string> =>
  fc.string({ unit: fc.constantFrom(...units), minLength, maxLength: 3 });
const change = fc.record({
  parent: fc.constantFrom(...directories),
  name: text(["\x01", ".", "0", "\xff"], 1),
  kind: fc.constantFrom("file" as const, "directory" as const, null),
  isStored: fc.boolean(),
});
const question = fc.record({
  parent: fc.constantFrom(...directories),
  from: text(["\x01", ".", "/", "0", "\xff"], 0),
  limit: fc.integer({ min: 1, max: 30 }),
  before: fc.array(change, { maxLength: 25, size: "max" }),
  during: fc.array(change),
});

test("a page is a part of the sorted directory, from where it was asked for", async () => {
  const check = fc.asyncProperty(fc.array(question), fc.constantFrom(200, 900, 1e6), async (questions, bytesMax) => {
    const kv = new WatchedKv();
    const state = new KvState(kv, { dirents: 4 });
    const names = new SortedNames({ bytesMax, ownBytesMin: 100, keptNamesMin: 2, scanNames: 3 });
    const model = new Map<InodeNumber, Map<string, Dirent>>(directories.map((ino) => [ino, new Map()]));
    let count = 0;
    const apply = (one: (typeof questions)[number]["before"][number] | undefined): void => {
      if (one === undefined) return;
      const dirent = one.kind && { ...file(count++), kind: one.kind };
      state.setDirent(one.parent, one.name as Name, dirent);
      if (dirent === null) model.get(one.parent)?.delete(one.name);
      else model.get(one.parent)?.set(one.name, dirent);
      if (one.isStored) kv.write(state.encodeDirty());
    };
    for (const { parent, from, limit, before, during } of questions) {
      const coming = [...during];
      for (const one of before) apply(one);
      kv.during = () => apply(coming.pop());
      const { entries, isEnd } = await names.page(state, parent, from, limit);
      const wanted = [...(model.get(parent) ?? [])]
        .map(([name, dirent]) => ({ key: dirent.kind === "directory" ? `${name}/` : name, entry: { name, ...dirent } }))
        .filter(({ key }) => key >= from)
        .toSorted((a, b) => (a.key < b.key ? -1 : 1))
        .map(({ entry }) => entry);
      expect(entries).toEqual(isEnd ? wanted : wanted.slice(0, Math.max(1, entries.length)));
      if (bytesMax === 1e6) expect([entries.length, isEnd]).toEqual([Math.min(limit, wanted.length), wanted.length <= limit]);
      expect(names.sizeBytes).toBeLessThanOrEqual(bytesMax + 200);
    }
  });
  await fc.assert(check, { numRuns: runs(300) });
});

function filled(count: number): { kv: WatchedKv; state: KvState } {
  const kv = new WatchedKv();
  const state = new KvState(kv);
  for (let at = 0; at < count; at++) state.setDirent(directories[0], `n${at}` as Name, file(at));
  kv.write(state.encodeDirty());
  return { kv, state };
}

test("a directory is read once for all who ask, also while names are added", async () => {
  const { kv, state } = filled(5_000);
  const names = new SortedNames();
  const alone = filled(5_000);
  await new SortedNames().page(alone.state, directories[0], "", 10);
  await Promise.all(["", "n3"].map((from) => names.page(state, directories[0], from, 10)));
  state.setDirent(directories[0], "n4!" as Name, file(0));
  const { entries } = await names.page(state, directories[0], "n4", 3);
  expect([entries.map(({ name }) => name), kv.scanCount]).toEqual([["n4", "n4!", "n40"], alone.kv.scanCount]);
});

test("nothing is used of another state, or of one whose changes were missed", async () => {
  const [{ state }, names] = [filled(300), new SortedNames()];
  const first = async (of: KvState): Promise<unknown> => (await names.page(of, directories[0], "", 1)).entries[0]?.name;
  expect(await first(state)).toBe("n0");
  await new SortedNames().page(state, directories[0], "", 1);
  state.setDirent(directories[0], "a" as Name, file(0));
  expect([await first(state), await first(filled(0).state)]).toEqual(["a", undefined]);
});

test("a scan that fails leaves nothing half read", async () => {
  const [{ kv, state }, names] = [filled(3_000), new SortedNames()];
  kv.during = () => {
    if (kv.scanCount === 2) throw new Error("the drive failed");
  };
  await expect(names.page(state, directories[0], "", 1)).rejects.toThrow("the drive failed");
  expect((await names.page(state, directories[0], "", 4_000)).entries).toHaveLength(3_000);
});
