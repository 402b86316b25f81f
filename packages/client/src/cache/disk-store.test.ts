/** The disk store on a real directory. test/cache/store-disk.test.ts has the faults of a disk. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { Block, Placing, WholeFile } from "./block-store.ts";
import { checkCacheDirectory, openDiskStore } from "./disk-store.ts";
import type { DiskStore } from "./disk-store.ts";

type Sample = Block & { readonly bytes: Buffer };

const mib = 1 << 20;
const stores: DiskStore[] = [];
let directory = "";

beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), "cfs-store-"));
});

afterEach(async () => {
  await Promise.all(stores.splice(0).map((store) => store.close()));
  fs.rmSync(directory, { recursive: true, force: true });
});

function open(sizeBytes: number = 16 * mib): DiskStore {
  // With a running clock, the store refuses all calls after a busy disk has taken two seconds.
  const store = openDiskStore({ clock: new ManualClock(), logger: silentLogger }, { directory, sizeBytes });
  stores.push(store);
  return store;
}

const noise = (seed: string, outputLength: number): Buffer => createHash("shake128", { outputLength }).update(seed).digest();
const sample = (seed: string, sizeBytes: number = mib, isSecret = false): Sample => ({
  name: noise(`name ${seed}`, 16).toString("latin1"),
  sizeBytes,
  isSecret,
  bytes: Buffer.alloc(sizeBytes, noise(seed, 1021)),
});
const samples = (seed: string, length: number, sizeBytes?: number): Sample[] =>
  Array.from({ length }, (_, at) => sample(`${seed} ${at}`, sizeBytes));
const paths = (pattern: RegExp = /-1\/\w\/\w{32}$/): string[] =>
  fs
    .readdirSync(directory, { recursive: true, encoding: "utf8" })
    .map((name) => join(directory, name))
    .filter((path) => pattern.test(path));
const diskBytes = (): number => Number.parseInt(execFileSync("du", ["-sB1", directory], { encoding: "utf8" }), 10);
const put = (store: DiskStore, block: Sample, placing: Partial<Placing> = {}): Promise<boolean> =>
  store.put(block, [block.bytes.subarray(0, 7), block.bytes.subarray(7)], { reason: "warmup", ...placing });

async function read(store: DiskStore, block: Sample, offset = 0, length: number = block.sizeBytes): Promise<string> {
  const result = await store.read(block, offset, length);
  if (typeof result === "string") return result;
  expect(Buffer.concat(result.parts).equals(block.bytes.subarray(offset, offset + length))).toBe(true);
  result.release();
  return "hit";
}

/** Returns the share of hits. */
async function pass(store: DiskStore, blocks: readonly Sample[]): Promise<number> {
  let hitCount = 0;
  for (const block of blocks) {
    const outcome = await read(store, block);
    if (outcome === "hit") hitCount++;
    if (outcome === "wanted") await put(store, block, { reason: "read" });
  }
  return hitCount / blocks.length;
}

async function flood(store: DiskStore, seed: string): Promise<void> {
  for (const block of samples(seed, 24)) expect(await put(store, block)).toBe(true);
}

function flip(path: string, offset: number): void {
  const bytes = fs.readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(offset) ^ 1, offset);
  fs.writeFileSync(path, bytes, { flag: "r+" });
}

function wholeOf(blocks: readonly Sample[]): { file: WholeFile; names: string[]; bytes: Buffer } {
  const names = blocks.map(({ name }) => name);
  const bytes = Buffer.concat(blocks.map((block) => block.bytes));
  return { file: { name: noise(names.join(""), 16).toString("latin1"), sizeBytes: bytes.length }, names, bytes };
}

test.each([false, true])("another store reads any range of a block (secret: %s)", async (isSecret) => {
  const [writer, reader] = [open(), open(100 * 2 ** 40)];
  for (const size of [1, 4080, 4096, 16_385, 163_840, mib - 1, mib]) {
    const block = sample("a", size, isSecret);
    expect(await read(reader, block)).toBe("wanted");
    expect(await put(writer, block)).toBe(true);
    expect(await reader.has([{ ...block, isSecret: !isSecret }, block])).toEqual([false, true]);
    expect(await read(reader, block, 0, 163_840)).toBe("hit");
    for (let round = 0; round < 20; round++) {
      const dice = noise(`${size} ${round}`, 8);
      expect(await read(reader, block, dice.readUInt32LE(0) % size, 1 + (dice.readUInt32LE(4) % (2 << round)))).toBe("hit");
    }
  }
  expect(paths(/\/\w{32}$/).some((path) => fs.readFileSync(path).includes(noise("a", 32)))).toBe(!isSecret);
  expect(paths(/(?<!folders)$/).filter((path) => (fs.statSync(path).mode & 0o077) !== 0)).toEqual([]);
});

test.each([false, true])("damage is a miss, and is counted and removed (secret: %s)", async (isSecret) => {
  const store = open();
  await put(store, sample("other", 100_000, isSecret));
  const [other = ""] = paths();
  const block = sample("a", 100_000, isSecret);
  const damages: ((path: string) => void)[] = [
    (path) => flip(path, 99_999),
    (path) => flip(path, 100_001),
    (path) => fs.truncateSync(path, 50_000),
    (path) => fs.writeFileSync(path, Buffer.alloc(102_400)),
    (path) => fs.copyFileSync(other, path),
  ];
  for (const damage of damages) {
    await put(store, block);
    damage(paths().find((path) => path !== other) ?? "");
    expect(await read(store, block)).toBe("wanted");
    expect(paths()).toEqual([other]);
  }
  expect(store.figures.damagedCount).toBe(damages.length);
});

test("results that nobody releases stay right, and stop no read", async () => {
  const store = open();
  const blocks = samples("a", 200, 5000);
  await Promise.all(blocks.map((block) => put(store, block)));
  const results = await Promise.all(blocks.map((block) => store.read(block, 0, 5000)));
  const parts = results.flatMap((result) => (typeof result === "string" ? [] : result.parts));
  expect(Buffer.concat(parts).equals(wholeOf(blocks).bytes)).toBe(true);
});

test.each([false, true])("a loop of twice the size hits 45 of 100, with restarts (shuffled: %s)", async (isShuffled) => {
  const blocks = samples("a", 328, 100 << 10);
  for (let round = 0; round < 5; round++) {
    const store = open();
    const order = isShuffled
      ? blocks.toSorted((one, other) => one.bytes.readUInt16LE(2 * round) - other.bytes.readUInt16LE(2 * round))
      : blocks;
    expect(await pass(store, order)).toBeGreaterThanOrEqual(round === 0 ? 0 : 0.45);
    await store.close();
  }
  expect(diskBytes()).toBeLessThanOrEqual(16 * mib);
});

test("a scan in small reads evicts nothing, but a new data set moves in", async () => {
  const store = open();
  await pass(store, samples("old", 170, 100 << 10));
  for (const block of samples("scan", 20)) {
    for (let at = 0; at < mib; at += mib / 8) expect(await read(store, block, at, mib / 8)).toBe("unwanted");
    expect(await put(store, block, { reason: "ahead" })).toBe(false);
  }
  const blocks = samples("new", 140, 100 << 10);
  for (let round = 0; round < 3; round++) await pass(open(), blocks);
  expect(await pass(store, blocks)).toBeGreaterThan(0.95);
});

test("stores share one size, and shrink to a smaller one also with a damaged ledger", async () => {
  await Promise.all(["a", "b", "c"].map((seed) => flood(open(32 * mib), seed)));
  await Promise.all(stores.map((store) => store.close()));
  expect(diskBytes()).toBeLessThanOrEqual(32 * mib);
  const [path = ""] = paths();
  const kept = [join(dirname(path), "notes"), `${path}.new`];
  for (const name of kept) {
    fs.writeFileSync(name, "x");
    fs.utimesSync(name, 1, 1);
  }
  for (const name of paths(/ledger|ghosts/)) fs.writeFileSync(name, noise(name, 3000));
  open();
  await expect.poll(diskBytes).toBeLessThanOrEqual(16 * mib);
  await expect.poll(() => kept.map((name) => fs.existsSync(name))).toEqual([true, false]);
});

test("a pin holds through damage and floods, up to nine tenths of the size", async () => {
  const store = open();
  const block = sample("a");
  await put(store, block, { pin: "/a" });
  expect(await store.keep(block, "/b")).toBe(true);
  flip(paths()[0] ?? "", 5);
  expect(await store.keep(block)).toBe(false);
  await put(store, block);
  expect(await store.pins()).toEqual(["/a", "/b"]);
  expect([await store.unpin("/a"), await store.unpin("/a")]).toEqual([true, false]);
  await flood(store, "one");
  expect(await read(store, block)).toBe("hit");
  for (const [at, more] of samples("more", 14).entries()) expect(await put(store, more, { pin: "/b" })).toBe(at < 13);
  await store.unpin("/b");
  await expect.poll(() => store.figures.pinnedBytes).toBe(0);
  await flood(store, "two");
  expect(await store.has([block])).toEqual([false]);
});

test("a whole file gathers its blocks, stores them once, and stays while it is open", async () => {
  const store = open();
  const blocks = [sample("a"), sample("b"), sample("a"), sample("c", 777)] as const;
  const { file, names, bytes } = wholeOf(blocks);
  await put(store, blocks[0], { whole: { file, index: 0 } });
  await put(store, blocks[1]);
  expect(await store.openWhole(file, names)).toBeNull();
  await put(store, blocks[3], { whole: { file, index: 3 } });
  const opened = await store.openWhole(file, names);
  expect(diskBytes()).toBeLessThan(3.2 * mib);
  await flood(open(), "one");
  expect(fs.readFileSync(opened?.fd ?? -1).equals(bytes)).toBe(true);
  expect(await pass(store, blocks)).toBe(1);
  expect(await read(store, blocks[1], 70_000, 4096)).toBe("hit");
  opened?.close();
  await flood(store, "two");
  expect(paths(/\.(data|tags)$/)).toEqual([]);
  expect(await store.has(blocks)).not.toContain(true);
});

test("a damaged whole file does not open until it is filled again", async () => {
  const store = open();
  const blocks = samples("a", 3);
  const { file, names, bytes } = wholeOf(blocks);
  for (const damage of [(path: string): void => flip(path, mib + 1), (path: string): void => fs.truncateSync(path, mib), fs.rmSync]) {
    await Promise.all(blocks.map((block, index) => put(store, block, { pin: "p", whole: { file, index } })));
    const opened = await store.openWhole(file, names);
    expect(fs.readFileSync(opened?.fd ?? -1).equals(bytes)).toBe(true);
    opened?.close();
    const [path = ""] = paths(/-1\/\w\/\w+\.data$/);
    // The clock of a file system can be too coarse to show this write.
    fs.utimesSync(path, 1, 1);
    (await store.openWhole(file, names))?.close();
    damage(path);
    expect(await store.openWhole(file, names)).toBeNull();
  }
});

test("a deleted directory comes back", async () => {
  const store = open();
  await put(store, sample("a"));
  fs.rmSync(directory, { recursive: true, maxRetries: 3 });
  expect(await read(store, sample("a"))).not.toBe("hit");
  await expect.poll(() => put(store, sample("a"))).toBe(true);
  expect(paths(/CACHEDIR.TAG/)).toHaveLength(1);
});

test("a mistake of the user has a clear text", async () => {
  checkCacheDirectory(join(directory, "new/deep"));
  fs.writeFileSync(join(directory, "file"), "");
  expect(() => checkCacheDirectory(join(directory, "file/below"))).toThrow("is not a directory");
  expect(() => checkCacheDirectory("cache")).toThrow("not an absolute path");
  expect(open(5).figures.trouble).toContain("from 16 MiB");
  fs.chmodSync(directory, 0o777);
  expect(() => checkCacheDirectory(join(directory, "new"))).toThrow("chmod go-w");
  const store = open();
  expect(await put(store, sample("a"))).toBe(false);
  expect(store.figures.trouble).toContain("chmod go-w");
  expect(fs.readdirSync(directory)).toEqual(["file"]);
});
