/** Any damage to the list of a scattered file is found, and fsck repairs it in its three passes. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import { flipBit } from "../content/region-bitmaps.ts";
import { decodeCommand, encodeCommand } from "../format/command-format.ts";
import { bitmapCodec, encodeRuns } from "../format/content-format.ts";
import { bitmapKey, runsKey } from "../format/keys.ts";
import type { KvWrite } from "../kv/ordered-kv.ts";
import { KvState } from "../state/kv-state.ts";
import { bitmapBits, regionBytes } from "../state/records.ts";
import { regionNumbers } from "../testing/arbitraries.ts";
import { runs } from "../testing/runs.ts";
import { root, World } from "../testing/world.ts";
import { checkState } from "./check.ts";

const options = { runsMax: 3 };
const everything = { begin: 0, end: Infinity, countMax: Infinity, isBackward: false };

function fileWith(indexes: readonly number[]): { world: World; ino: InodeNumber } {
  const world = new World(options);
  const ino = world.newInode();
  const change = { ino, caller: root, time: world.time() };
  world.must({ type: "makeNode", parent: rootInode, name: "f" as Name, kind: "file", mode: 0, umask: 0, rdev: 0, target: null, ...change });
  const write = { type: "write", lengthBytes: 1, source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false } as const;
  for (const index of indexes) world.must({ ...write, offsetBytes: index * regionBytes, ...change }, 1);
  world.flush();
  return { world, ino };
}

const damages = fc.record({
  kind: fc.constantFrom("flip", "flip", "any bit", "remove", "remove", "clear", "no list", "mark", "runs"),
  level: fc.nat(2),
  index: regionNumbers,
  anyBit: fc.constantFrom(5, 1024, 2047),
});
type Damage = typeof damages extends fc.Arbitrary<infer Value> ? Value : never;

function damaged({ kv }: World, ino: InodeNumber, { kind, level, index, anyBit }: Damage): KvWrite {
  if (kind === "no list") return { key: runsKey(ino), value: null };
  if (kind === "mark") return { key: runsKey(ino), value: encodeRuns("bitmaps") };
  if (kind === "runs") return { key: runsKey(ino), value: encodeRuns({ runs: [{ begin: index, end: index + 1 }] }) };
  const bit = Math.floor(index / bitmapBits ** level);
  const key = bitmapKey(ino, level, Math.floor(bit / bitmapBits));
  if (kind === "remove") return { key, value: null };
  const stored = kind === "clear" ? null : kv.get(key);
  const bitmap = stored === null ? new Uint8Array(bitmapBits / 8) : bitmapCodec.decode(stored);
  if (kind !== "clear") flipBit(bitmap, kind === "flip" ? bit % bitmapBits : anyBit);
  return { key, value: bitmapCodec.encode(bitmap) };
}

const pastTheLastRegion: Damage = { kind: "any bit", level: 2, index: 0, anyBit: 1024 };

test("missing, stray and wrong bitmaps are repaired", async () => {
  const files = fc.uniqueArray(regionNumbers, { maxLength: 12 });
  await fc.assert(
    fc.asyncProperty(files, fc.array(damages, { maxLength: 3 }), async (indexes, list) => {
      const { world, ino } = fileWith(indexes);
      for (const damage of list) world.kv.write([damaged(world, ino, damage)]);
      const state = new KvState(world.kv, options);
      for (let pass = 0; pass < 3; pass++) {
        const items = (await checkState([world.kv])).flatMap(({ mends }) => mends.filter((mend) => mend.kind !== "reap"));
        applyCommand(state, decodeCommand(encodeCommand({ type: "mend", items })), { clientId: null, payloadIndex: null });
        world.kv.write(state.encodeDirty());
      }
      expect(await checkState([world.kv])).toEqual([]);
      expect(state.findRegions(ino, everything)).toEqual(indexes.toSorted((a, b) => a - b));
      expect([...state.damage]).toEqual([]);
      for (const index of indexes) state.setRegion(ino, index, null);
      world.kv.write(state.encodeDirty());
      expect(await world.kv.scan({ begin: "M", end: "O", limit: 1 })).toEqual([]);
    }),
    { numRuns: runs(150), examples: [[[0, 2, 4, 6], [pastTheLastRegion]]] },
  );
});

test("a search notes a missing bitmap as damage", () => {
  const { world, ino } = fileWith([0, 2, 4, 5000]);
  world.kv.write([{ key: bitmapKey(ino, 0, 0), value: null }]);
  world.restart();
  expect(world.server.findRegions(ino, everything)).toEqual([5000]);
  expect([...world.server.damage]).toEqual([`a bitmap of the regions of inode ${ino} is missing`]);
});

test.each(["list", "bitmap"])("a %s that cannot be decoded gets no repair that would read it", async (what) => {
  const { world, ino } = fileWith(what === "list" ? [0] : [0, 2, 4, 6]);
  world.kv.write([{ key: what === "list" ? runsKey(ino) : bitmapKey(ino, 0, 0), value: Uint8Array.of(1) }]);
  const problems = await checkState([world.kv]);
  expect(new Set(problems.map((problem) => problem.what))).toEqual(new Set(["record"]));
});
