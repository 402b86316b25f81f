/** A copy of the state that is behind gets what it lacks, and ends equal to the others. */
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { silentLogger, systemClock } from "@cfs/core";
import { afterEach, beforeEach, expect, test } from "vitest";
import { seededRandom } from "../device/seeded-random.ts";
import type { EngineMaker } from "./kv-options.ts";
import { noteKey } from "./last-batch.ts";
import { MirroredKv } from "./mirrored-kv.ts";
import { RocksEngine } from "./rocks-engine.ts";

const notes = { random: seededRandom(1), isAllowed: () => true, stemLengthOf: (key: string) => (key < "k10002" ? 6 : Infinity) };
let root = "";
let writtenBytes = 0;
const engines: EngineMaker = {
  destroy: (directory) => RocksEngine.destroy(directory),
  open: async (...parts) => {
    const engine = await RocksEngine.open(...parts);
    const write = engine.write.bind(engine);
    engine.write = (lists, marker) => ((writtenBytes += Buffer.concat(lists).length), write(lists, marker));
    return engine;
  },
};

beforeEach(async () => void (root = await mkdtemp(`${tmpdir()}/cfs-kv-`)));
afterEach(() => rm(root, { recursive: true }));

async function using<T>(names: string, work: (kv: MirroredKv) => T): Promise<Awaited<T>> {
  const parts = { clock: systemClock(), log: silentLogger, engines, notes, hasSpace: async () => true };
  const listener = { onMemberFailed: (_: string, error: Error) => expect.unreachable(error.message), onResync: () => undefined };
  const directories = names.split("").map((name) => `${root}/${name}`);
  await using kv = await MirroredKv.open(parts, directories, listener, { storeId: "node" });
  return await work(kv);
}

const keyOf = (at: number): string => `k${10_000 + at}`.padEnd(500);
const set = (key: string) => (kv: MirroredKv) => kv.write([{ key, value: Buffer.from("new") }]);
const fill = (count: number): Promise<void> =>
  using("ab", (kv) => kv.write(Array.from({ length: count }, (_, at) => ({ key: keyOf(at), value: Buffer.from("old") }))));
const clone = (from: string, to: string): Promise<void> => cp(`${root}/${from}`, `${root}/${to}`, { recursive: true });

/** Copy b lacks the changes. Returns whether it was whole at the start, and its new bytes. */
async function rejoin(...changes: ((kv: MirroredKv) => unknown)[]): Promise<[boolean, number]> {
  await clone("a", "c");
  for (const change of changes) await using("ac", change);
  writtenBytes = 0;
  const [count] = await using("ba", (kv) => Promise.all([Promise.resolve(kv.directories.length), kv.resynced()]));
  const content = (name: string): Promise<Uint8Array> =>
    using(name, async (kv) => (await (await kv.snapshot()).packed("", "", 1 << 30)).bytes);
  expect(Buffer.compare(await content("a"), await content("b"))).toBe(0);
  return [count === 2, writtenBytes];
}

test.each([
  ["a write", 10, set("x")],
  ["a write", 5_000, set("x")],
  ["a delete", 10, (kv: MirroredKv) => kv.write([{ key: keyOf(1), value: null }])],
  ["a delete without a stem", 10, (kv: MirroredKv) => kv.write([{ key: keyOf(5), value: null }])],
  ["a write that shares its stem", 10, set("k10001".padEnd(260, "\xff"))],
  ["a deleted range", 10, (kv: MirroredKv) => kv.deletePage(keyOf(1), keyOf(3))],
  ["a packed page", 10, (kv: MirroredKv) => kv.writePacked("p", Uint8Array.of(1, 65, 1, 7, 1, 66, 0))],
])("a start repeats %s on a copy with %d records", async (_, count, change) => {
  await fill(count);
  expect(await rejoin(change)).toEqual([true, expect.toSatisfy((bytes) => bytes < 3_000)]);
});

test.each([2_000, 8_000])("an older copy with %d records gets only the pages that differ, after the start", async (count) => {
  await fill(count);
  expect(await rejoin(set(keyOf(1)), set(keyOf(2)))).toEqual([false, expect.toSatisfy((bytes) => bytes < 600_000)]);
});

test("an older copy loses pages of records that are gone", async () => {
  await fill(2_000);
  const remove = (kv: MirroredKv): unknown => kv.deletePage(keyOf(5), "l");
  expect((await rejoin(remove, remove, remove))[0]).toBe(false);
});

test("a copy with another batch of the same number repeats nothing", async () => {
  await fill(10);
  await clone("b", "d");
  await using("bd", set("only in b"));
  expect((await rejoin(set("x"), set("y")))[0]).toBe(false);
});

test("a damaged note is not followed", async () => {
  await fill(10);
  await using("a", (kv) => kv.write([{ key: noteKey, value: Uint8Array.of(kv.batchNumber + 1, 200) }]));
  expect((await rejoin())[0]).toBe(false);
});

test("an older copy with a damaged table is emptied", async () => {
  await fill(5_000);
  for (const name of (await readdir(`${root}/b`)).filter((one) => one.endsWith(".sst")))
    await writeFile(`${root}/b/${name}`, (await readFile(`${root}/b/${name}`)).fill(1, 100, 200));
  expect((await rejoin(set("x"), set("y")))[1]).toBeGreaterThan(2_500_000);
});
