/** Large values lie in files beside the tables: written once, verified, and freed after deletes. */
import { randomBytes } from "node:crypto";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger, systemClock } from "@cfs/core";
import { Rocks } from "@cfs/native";
import { afterEach, beforeEach, expect, test } from "vitest";

import { seededRandom } from "../device/seeded-random.ts";
import type { DriveRemains } from "../remains/drive-remains.ts";
import { StateRemains } from "../remains/state-remains.ts";
import { MirroredKv } from "./mirrored-kv.ts";
import { encodeBatch, keyEnd, RocksEngine } from "./rocks-engine.ts";
import type { EngineOptions } from "./rocks-engine.ts";

const mebibyte = 1 << 20;
const withRule: EngineOptions = { valueRuleOf: () => ({ keyOffset: 0, keyByte: "F".charCodeAt(0), valueBytesMin: 512 }) };
const expected = new Map<string, Buffer>();
let root = "";
let directory = "";
let engine: RocksEngine;

beforeEach(async () => {
  expected.clear();
  root = mkdtempSync(join(tmpdir(), "cfs-values-"));
  directory = join(root, "a");
  engine = await RocksEngine.open(directory, withRule);
});
afterEach(async () => {
  await engine.close();
  rmSync(root, { recursive: true });
});

async function reopen(options: EngineOptions = withRule): Promise<void> {
  await engine.close();
  engine = await RocksEngine.open(directory, options);
}

async function write(entries: readonly (readonly [string, Buffer | null])[]): Promise<void> {
  await engine.write(encodeBatch([...entries].map(([key, value]) => ({ key, value }))), {
    storeId: "node",
    batchNumber: 1,
    isComplete: true,
  });
  for (const [key, value] of entries) {
    if (value === null) expected.delete(key);
    else expected.set(key, value);
  }
}

async function fill(mebibytes: number): Promise<void> {
  for (let batch = 0; batch < mebibytes; batch++)
    await write(Array.from({ length: 64 }, (_, at) => [`F${at} ${batch}`, randomBytes(16_384)]));
}

async function keepEach(nth: number): Promise<void> {
  await write([...expected.keys()].filter((_, at) => (at + 1) % nth !== 0).map((key) => [key, null]));
  await engine.collected();
}

function pathsOf(suffix: string): string[] {
  return readdirSync(directory).flatMap((name) => (name.endsWith(suffix) ? [join(directory, name)] : []));
}

function mebibytesOf(suffix: string): number {
  return pathsOf(suffix).reduce((sum, path) => sum + statSync(path).size, 0) / mebibyte;
}

function flip(path: string, at: number): void {
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.with(at, bytes.readUInt8(at) ^ 4));
}

function wrongKeys(reader: Pick<RocksEngine, "get">, values = expected): string[] {
  return [...values].filter(([key, value]) => !value.equals(reader.get(key) ?? Buffer.from("none"))).map(([key]) => key);
}

test("a value is written once, and in LZ4 if that is shorter", async () => {
  await fill(10);
  await write([["Ftext", Buffer.alloc(mebibyte, "text")]]);
  await reopen();
  expect(mebibytesOf(".values")).toBeCloseTo(10, 1);
  expect(mebibytesOf(".sst") + mebibytesOf(".log")).toBeLessThan(0.1);
  expect(wrongKeys(engine)).toEqual([]);
});

test("a copy keeps format 3 until it gets a rule, and the rule from then on", async () => {
  const formats: unknown[] = [];
  for (const options of [{}, withRule, {}]) {
    await reopen(options);
    await write([[`F${formats.length}`, randomBytes(4096)]]);
    formats.push([engine.get(`${keyEnd}marker`)?.[0], pathsOf(".values").length].join());
  }
  expect(formats).toEqual(["3,0", "4,1", "4,2"]);
  expect(wrongKeys(engine)).toEqual([]);
});

test("a value that looks like a pointer stays a value", async () => {
  await fill(1);
  const forged = Buffer.concat([engine.get(`${keyEnd}tag`).subarray(0, 12), Buffer.alloc(24)]);
  await write(["Fforged", "Iforged"].map((key) => [key, forged]));
  expect(wrongKeys(engine)).toEqual([]);
});

test("scattered deletes free space, also after a restart", async () => {
  await fill(80);
  await reopen();
  await keepEach(20);
  expect(mebibytesOf(".values")).toBeLessThan(2 * 4 + 32);
  await reopen();
  expect(wrongKeys(engine)).toEqual([]);
});

test("a snapshot keeps the files that it reads, and no later ones", async () => {
  await fill(20);
  await reopen();
  const snapshot = engine.snapshot();
  const before = new Map(expected);
  await fill(20);
  await keepEach(Infinity);
  await write([["I", randomBytes(mebibyte)]]);
  expect(mebibytesOf(".values")).toBeCloseTo(20, 0);
  expect(wrongKeys(snapshot, before)).toEqual([]);
  await snapshot.close();
  expect(pathsOf(".values")).toEqual([]);
});

test("a damaged write-ahead log gives an earlier batch with all its values", async () => {
  await fill(8);
  await reopen();
  const before = new Map(expected);
  await keepEach(Infinity);
  await engine.close();
  flip(pathsOf(".log").at(-1), 100);
  await reopen();
  expect(wrongKeys(engine, before)).toEqual([]);
});

test("a file that a crash has left goes with the next table", async () => {
  await fill(1);
  writeFileSync(join(directory, "000002.values"), "torn");
  await reopen();
  await write(["F", "I"].map((key) => [key, randomBytes(mebibyte)]));
  expect(pathsOf(".values").map((path) => path.slice(-8))).toEqual(["1.values", "3.values"]);
  expect(wrongKeys(engine)).toEqual([]);
});

test("damage among dead values stops no collection and loses nothing", async () => {
  await fill(80);
  for (const path of pathsOf(".values").slice(0, 2)) flip(path, 3);
  await keepEach(16);
  expect(mebibytesOf(".values")).toBeLessThan(2 * 5 + 32 + 8);
  expect(wrongKeys(engine)).toEqual([]);
});

test.each([
  ["a flipped bit", (path: string) => flip(path, 5000)],
  ["a lost end", (path: string) => truncateSync(path, 5000)],
  ["a lost file", (path: string) => rmSync(path)],
])("%s is reported, and a salvage and a scrub take the other copy", async (_, damage) => {
  await fill(1);
  await engine.close();
  const directories = [directory, join(root, "b")];
  cpSync(directory, join(root, "b"), { recursive: true });
  damage(pathsOf(".values")[0]);
  await reopen();
  expect(() => wrongKeys(engine)).toThrow(/CORRUPT/);
  await engine.close();

  const drive = { states: directories.map((one) => ({ directory: one })) } as DriveRemains;
  await using remains = await StateRemains.open([drive], join(root, "scratch"), () => undefined);
  expect(wrongKeys(remains)).toEqual([]);

  const listener = { onMemberFailed: () => undefined, onResync: () => undefined };
  await using kv = await MirroredKv.open({ clock: systemClock(), log: silentLogger }, directories, listener, {
    storeId: "node",
    ...withRule,
  });
  expect(await kv.scrub()).toEqual({ damagedCount: 1, leftCount: 0 });
  await kv.close();
  await reopen();
  expect([wrongKeys(engine), pathsOf(".values").length]).toEqual([[], 1]);
});

test.skipIf(Rocks.encryptionProblem() !== null)("an encrypted copy shows no value, also after a collection", async () => {
  const key = randomBytes(32);
  directory = join(root, "encrypted");
  await reopen({ ...withRule, keyOf: () => key });
  await fill(28);
  await keepEach(64);
  await reopen({ keyOf: () => key });
  expect(wrongKeys(engine)).toEqual([]);
  const files = Buffer.concat(pathsOf("").map((path) => readFileSync(path)));
  expect([...expected.values()].filter((value) => files.includes(value.subarray(0, 32)))).toHaveLength(0);
});

test("random writes, scans and restarts beside the collection agree with a map", async () => {
  const random = seededRandom(1);
  const below = (end: number): number => Buffer.from(random.bytes(new Uint8Array(4))).readUInt32LE() % end;
  const someValue = (): Buffer | null => (below(5) === 0 ? null : randomBytes([0, 511, 512, 60_000, 90_000][below(5)]));
  for (let round = 0; round < 120; round++) {
    const before = new Map(expected);
    const scanning = engine.scan("", keyEnd, 10_000);
    await write(Array.from({ length: 50 }, () => [`F${below(below(10) === 0 ? 400 : 60)}`, someValue()]));
    const scanned = new Map((await scanning).map(({ key, value }) => [key, value]));
    expect([scanned.size, wrongKeys(scanned, before), wrongKeys(engine)]).toEqual([before.size, [], []]);
    if (below(20) === 0) await reopen();
  }
  await keepEach(Infinity);
  await reopen();
  await write([["I", randomBytes(mebibyte)]]);
  expect(pathsOf(".values")).toEqual([]);
});

test("many keys at once get their values from the value files, also during a collection", async () => {
  await fill(24);
  const kept = [...expected].filter((_, at) => (at + 1) % 16 === 0);
  let isCollecting = true;
  const collected = keepEach(16).finally(() => (isCollecting = false));
  for (let isLast = false; !isLast;) {
    isLast = !isCollecting;
    const values = await engine.getMany(kept.map(([key]) => key));
    expect(kept.filter(([, value], at) => !value.equals(values[at] ?? Buffer.alloc(0))).length).toBe(0);
  }
  await collected;
});
