/** How the copies of a state use memory, and how they follow its size. */
import { randomBytes } from "node:crypto";
import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { budgetOf, smallBudget } from "@cfs/core";
import { Rocks, RocksCache } from "@cfs/native";
import { expect, onTestFinished, test, vi } from "vitest";
import { encodeBatch, RocksEngine } from "./rocks-engine.ts";
import { openOptions, shapeOf } from "./rocks-options.ts";
import { RocksTuner } from "./rocks-tuner.ts";
import { StateMemory } from "./state-memory.ts";

const mib = 2 ** 20;
const marker = { storeId: "a", batchNumber: 1, isComplete: true };
const keysOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${String(at).padStart(8, "0")}`);

async function newDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), "cfs-state-memory-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  onTestFinished(() => void vi.restoreAllMocks());
  return directory;
}

async function open(directory: string, memory = new StateMemory()): Promise<RocksEngine> {
  const engine = await RocksEngine.open(directory, { memory });
  onTestFinished(() => engine.close());
  return engine;
}

test.each([
  [100, 1e6, 2, 2],
  [1000, 1e6, 8, 8],
  [30_000, 1e6, 64, 16],
  [1000, 2000, 2, 2],
])("%i MiB on a drive of %i MiB get tables of %i and buffers of %i MiB", (state, drive, file, buffer) => {
  const shape = shapeOf({ tableBytes: state * mib, driveBytes: drive * mib, bufferBytesMax: 16 * mib });
  expect(shape).toEqual({ fileBytes: file * mib, bufferBytes: buffer * mib });
});

test("the cache follows the state up to the budget, and a state is cold for a while after a wait", () => {
  let nowMs = 0;
  const budget = budgetOf(1024 * mib);
  const memory = new StateMemory({ monotonicMs: () => nowMs }, budget);
  const sizes = [0, 0, 0];
  const caches = sizes.map((_, at) => ({ handle: {}, usedBytes: 0, resize: (bytes: number) => void (sizes[at] = bytes / mib) }));
  for (const cache of caches) memory.noteTables(cache, mib);
  memory.noteRead(caches[0]);
  memory.noteRead(caches[1]);
  expect(sizes).toEqual([8, 4, 4]);
  memory.noteTables(caches[0], 30_000 * mib);
  expect(sizes).toEqual([238, 17, 17]);
  for (let count = 0; count < 1000; count++) memory.noteRead(caches[1]);
  memory.noteTables(caches[2], null);
  expect(sizes).toEqual([17, 238, 0]);
  expect(memory.isCold).toBe(false);
  for (let count = 0; count < 100; count++, nowMs += 100) memory.noteLoopWait(1);
  expect(memory.isCold).toBe(false);
  for (let count = 0; count < 3; count++) memory.noteLoopWait(8);
  expect(memory.isCold).toBe(true);
  nowMs += 20_000;
  memory.noteThreadWait();
  nowMs += 20_000;
  expect(memory.isCold).toBe(true);
  nowMs += 60_000;
  memory.noteThreadWait();
  expect(memory.isCold).toBe(false);
});

test("a load brings keys into the cache, and all copies together stay within it", async () => {
  const memory = new StateMemory(null, { stateCacheBytes: mib, writeBufferBytes: 2 * mib });
  const [keys, value] = [keysOf(4000), randomBytes(400)];
  for (let copy = 0; copy < 2; copy++) {
    const engine = await open(await newDirectory(), memory);
    await engine.write(encodeBatch(keys.map((key) => ({ key, value }))), marker);
    expect(engine.isInMemory(keys[2000])).toBe(false);
    await engine.getMany([keys[2000]]);
    expect(engine.isInMemory(keys[2000])).toBe(true);
    await engine.getMany(keys);
  }
  expect(memory.cacheUsedBytes).toBeGreaterThan(mib / 4);
  expect(memory.cacheUsedBytes).toBeLessThanOrEqual(mib);
});

test("a copy that has grown gets larger tables while it runs", async () => {
  const directory = await newDirectory();
  const noted = vi.spyOn(RocksTuner.prototype, "noteTables");
  await (await open(directory)).write([], marker);
  const tuner = noted.mock.contexts[0] as RocksTuner;
  tuner.noteTables(300 * mib);
  await tuner.settled();
  const newest = (await readdir(directory)).toSorted().findLast((name) => name.startsWith("OPTIONS-")) ?? "";
  expect(await readFile(join(directory, newest), "latin1")).toContain(`target_file_size_base=${4 * mib}`);
});

test("tombstones at the head of a queue go when scans keep passing them", async () => {
  const passed = vi.spyOn(RocksTuner.prototype, "noteTombstones");
  const engine = await open(await newDirectory());
  const keys = keysOf(10_000);
  await engine.write(encodeBatch(keys.map((key) => ({ key, value: Buffer.alloc(0) }))), marker);
  await engine.write(encodeBatch(keys.slice(0, -1).map((key) => ({ key, value: null }))), marker);
  const scan = async (): Promise<number> => {
    passed.mockClear();
    expect((await engine.scan("k", "l", 1)).map(({ key }) => key)).toEqual(keys.slice(-1));
    const [[count, begin, end] = [0, "", ""]] = passed.mock.calls;
    // It stands for many equal scans.
    (passed.mock.contexts[0] as RocksTuner | undefined)?.noteTombstones(200 * count, begin, end);
    return count;
  };
  expect(await scan()).toBe(9999);
  await expect.poll(scan, { interval: 5 }).toBe(0);
});

test("the first read of each table loads no whole filter, and a damaged table spares the others", async () => {
  const [directory, tableCount, keys] = [await newDirectory(), 48, keysOf(20_000)];
  const options = openOptions({ fileBytes: 2 * mib, bufferBytes: 2 * mib, isFrozen: false, openTablesMax: 256 }, "kxxHash64");
  const db = await Rocks.open(directory, options, new RocksCache(mib));
  const value = new Uint8Array(1);
  for (let table = 10; table < 10 + tableCount; table++)
    await db.write(encodeBatch(keys.map((key) => ({ key: table + key, value }))), { tableBytesMin: 0 });
  await db.close();
  const readEach = async (spareTables: number) => {
    const memory = new StateMemory(null, { ...smallBudget, spareTables });
    const engine = await RocksEngine.open(directory, { memory });
    const reads = await Promise.allSettled(Array.from({ length: tableCount }, async (_, at) => engine.get(`${10 + at}${keys[0]}`)));
    const { cacheUsedBytes } = memory;
    await engine.close();
    return { cacheUsedBytes, failedCount: reads.filter(({ status }) => status === "rejected").length };
  };
  const [limited, all] = [await readEach(0), await readEach(2_048)];
  expect(all.failedCount).toBe(0);
  expect(all.cacheUsedBytes).toBeLessThan(0.7 * limited.cacheUsedBytes);
  const path = join(directory, (await readdir(directory)).filter((name) => name.endsWith(".sst")).sort()[30] as string);
  await writeFile(path, (await readFile(path)).fill(0));
  expect((await readEach(2_048)).failedCount).toBe(1);
});

test("a pass adds an eighth of the budget to the cache, also between other reads, and those get all of it", async () => {
  let isInPass = false;
  const memory = new StateMemory(null, { stateCacheBytes: 64 * mib, writeBufferBytes: 2 * mib, isInPass: () => isInPass });
  const [engine, keys, value] = [await open(await newDirectory(), memory), keysOf(8_000), Buffer.alloc(4_096)];
  await engine.write(encodeBatch(keys.map((key) => ({ key, value }))), marker);
  // Another copy says that the state is large.
  memory.noteTables(new RocksCache(mib), 1_000 * mib);
  for (const [at, key] of keys.entries()) {
    isInPass = at % 100 > 0;
    engine.get(isInPass ? key : keys[0]);
  }
  expect(memory.cacheUsedBytes).toBeLessThan(9 * mib);
  isInPass = false;
  for (const key of keys) engine.get(key);
  isInPass = true;
  engine.get(keys[0]);
  expect(memory.cacheUsedBytes).toBeGreaterThan(30 * mib);
});
