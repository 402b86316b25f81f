/** Flipped bits in the files of the state store never change an answer while one copy is intact. */
import { randomBytes } from "node:crypto";
import { statSync } from "node:fs";
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger, systemClock } from "@cfs/core";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { MirroredKv } from "./mirrored-kv.ts";
import { encodeBatch, RocksEngine } from "./rocks-engine.ts";

let root = "";
const expected = new Map<string, string | null>();
const failed: string[] = [];
const listener = { onMemberFailed: (_: string, error: Error) => void failed.push(error.message), onResync: () => undefined };

function openOn(...names: string[]): Promise<MirroredKv> {
  const directories = names.map((name) => join(root, name));
  return MirroredKv.open({ clock: systemClock(), log: silentLogger }, directories, listener, { storeId: "node" });
}

/** Flips one bit in each of these files. `share` of the file lies before it. */
async function flip(name: string, files: RegExp, share: number): Promise<void> {
  const found = (await readdir(join(root, name))).filter((file) => files.test(file));
  expect(found).not.toEqual([]);
  for (const file of found) {
    const bytes = await readFile(join(root, name, file));
    const at = Math.floor(share * bytes.length);
    bytes[at] = (bytes[at] ?? 0) ^ 4;
    await writeFile(join(root, name, file), bytes);
  }
}

function wrongKeys(kv: Pick<MirroredKv, "get">): string[] {
  return [...expected].filter(([key, value]) => (kv.get(key)?.toString() ?? null) !== value).map(([key]) => key);
}

// Two tables and a log of three batches. Later ones overwrite and delete keys of earlier ones.
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), "cfs-kv-"));
  for (const steps of [[1], [2], [3, 5, 7]]) {
    await using kv = await openOn("intact");
    for (const step of steps) {
      for (let count = 0; count < 2_500; count += step) {
        const [key, value] = [`key ${10_000 + count}`, step > 1 && count % 11 === 0 ? null : `${step} ${count ** 3}`];
        expected.set(key, value);
        kv.write([{ key, value: value === null ? null : Buffer.from(value) }]);
      }
      await kv.flush({ sync: true });
    }
  }
});
beforeEach(async () => {
  failed.length = 0;
  for (const name of ["a", "b", "c"]) {
    await rm(join(root, name), { recursive: true, force: true });
    await cp(join(root, "intact"), join(root, name), { recursive: true });
  }
});
afterAll(() => rm(root, { recursive: true, force: true }));

test("many keys at once have the stored values and the pending ones", async () => {
  await using kv = await openOn("a");
  const now = new Map([...expected, ["key 10001", "new"], ["key 10002", null], ["empty", ""], ["none", null]]);
  kv.write([{ key: "empty", value: Buffer.alloc(0) }]);
  await kv.flush({ sync: true });
  kv.write([
    { key: "key 10001", value: Buffer.from("new") },
    { key: "key 10002", value: null },
  ]);
  const values = await kv.getMany([...now.keys()].toReversed());
  expect(values?.map((value) => value?.toString() ?? null)).toEqual([...now.values()].toReversed());
  expect(kv.getMany(["key 10003"])).toBeNull();
});

test("many keys at once fail at a damaged block, and single reads then ask the next copy", async () => {
  await flip("a", /\.sst$/, 0.1);
  await using kv = await openOn("a", "b");
  await expect(kv.getMany([...expected.keys()])).rejects.toMatchObject({ code: "CORRUPT" });
  expect([wrongKeys(kv), failed]).toEqual([[], []]);
});

const cases = [/\.sst$/, /\.log$/, /^MANIFEST/, /^CURRENT/].flatMap((files) => [0.1, 0.6, 0.9].map((share) => ({ files, share })));

test.each(cases)("two copies with a flipped bit in $files at $share are replaced", async ({ files, share }) => {
  await flip("a", files, share);
  await flip("b", files, share);
  const kv = await openOn("a", "b", "c");
  expect(wrongKeys(kv)).toEqual([]);
  const entries = await kv.scan({ begin: "", end: "z", limit: 10_000 });
  expect(entries.map(({ key, value }) => [key, value.toString()])).toEqual([...expected].filter(([, value]) => value !== null));
  await kv.resynced();
  await kv.close();
  expect(failed).toEqual([]);
  await using alone = await openOn("a");
  expect(wrongKeys(alone)).toEqual([]);
});

test("a scrub finds damage in a copy that nobody reads", async () => {
  await flip("c", /\.sst$/, 0.3);
  await using kv = await openOn("a", "b", "c");
  expect(await kv.scrub()).toEqual({ damagedCount: 1, leftCount: 0 });
  expect(await kv.scrub()).toEqual({ damagedCount: 0, leftCount: 0 });
  expect(kv.directories).toHaveLength(3);
});

test("no copy is emptied while it has the only intact version of a block", async () => {
  await flip("a", /\.sst$/, 0.1);
  await flip("b", /\.sst$/, 0.7);
  await using kv = await openOn("a", "b");
  expect(await kv.scrub()).toEqual({ damagedCount: 2, leftCount: 2 });
  expect(await kv.canSpare(join(root, "a"))).toBe(false);
  expect(wrongKeys(kv)).toEqual([]);
  await using snapshot = await kv.snapshot();
  expect(wrongKeys(snapshot)).toEqual([]);
});

test("a lone copy reports damage instead of an old or missing value", async () => {
  await flip("a", /\.sst$/, 0.3);
  await using kv = await openOn("a");
  expect(() => wrongKeys(kv)).toThrow(/CORRUPT/);
});

test("a frozen copy gives all entries of a table whose filter is damaged", async () => {
  await flip("a", /\.sst$/, 0.9);
  const engine = await RocksEngine.open(join(root, "a"), { isFrozen: true });
  expect(wrongKeys(engine)).toEqual([]);
  await engine.close();
});

test("a copy that is behind stays while the newest one is damaged", async () => {
  const ahead = await openOn("a");
  ahead.write([{ key: "last", value: null }]);
  await ahead.close();
  await flip("a", /\.sst$/, 0.3);
  await using kv = await openOn("a", "b");
  await kv.resynced();
  await kv.close();
  await using alone = await openOn("a");
  await alone.addMember(join(root, "b"));
  await alone.close();
  await using behind = await openOn("b");
  expect(wrongKeys(behind)).toEqual([]);
});

test("a lone copy without its file CURRENT stays as it is", async () => {
  await rm(join(root, "a", "CURRENT"));
  for (let start = 0; start < 2; start++) await expect(openOn("a").then((kv) => kv.close())).rejects.toThrow(/CORRUPT/);
  await cp(join(root, "b", "CURRENT"), join(root, "a", "CURRENT"));
  await using kv = await openOn("a");
  expect(wrongKeys(kv)).toEqual([]);
});

test("a large batch is in the files when its write ends, and only once", async () => {
  const [source, value] = [join(root, "large"), randomBytes(1 << 20)];
  const engine = await RocksEngine.open(source);
  await engine.write(encodeBatch([{ key: "key", value }]), { storeId: "node", batchNumber: 1, isComplete: true });
  await cp(source, join(root, "crashed"), { recursive: true });
  await engine.close();
  const large = (await readdir(join(root, "crashed"))).filter((name) => statSync(join(root, "crashed", name)).size >= value.length);
  expect(large).toEqual([expect.stringMatching(/\.sst$/)]);
  await using kv = await openOn("crashed");
  expect(value.equals(kv.get("key"))).toBe(true);
});

test.each([
  { count: 23, batchBytes: 10_000 },
  { count: 4, batchBytes: 40_000 },
])("a flipped bit in the length of a MANIFEST record hides no batch of $batchBytes bytes", async ({ count, batchBytes }) => {
  const [source, copy] = [join(root, `flushed-${count}`), join(root, "a")];
  const engine = await RocksEngine.open(source, { writeBufferBytes: 64 << 10 });
  for (let batchNumber = 1; batchNumber <= count; batchNumber++) {
    const batch = encodeBatch([{ key: `key ${batchNumber}`, value: Buffer.alloc(batchBytes) }]);
    await engine.write(batch, { storeId: "node", batchNumber, isComplete: true });
  }
  await engine.close();
  const name = (await readFile(join(source, "CURRENT"), "utf8")).trim();
  const manifest = await readFile(join(source, name));
  // A record is | checksum 4 | length 2 | type 1 | content |.
  for (let at = 0; at < manifest.length; at += 7 + manifest.readUInt16LE(at + 4)) {
    await rm(copy, { recursive: true });
    await cp(source, copy, { recursive: true });
    await writeFile(join(copy, name), manifest.with(at + 5, manifest.readUInt8(at + 5) ^ 16));
    const countKeys = async (): Promise<string> => {
      await using kv = await openOn("a");
      return `${(await kv.scan({ begin: "", end: "z", limit: 100 })).length} keys`;
    };
    expect(await countKeys().catch(String)).toMatch(new RegExp(`^${count} keys|CORRUPT`));
  }
});
