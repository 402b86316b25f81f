/**
 * A crash leaves the last batch in some copies, and then any damage hits two of three. The store
 * opens with each batch that it has reported, and replaces the damaged copies.
 */
import { cpSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger, systemClock } from "@cfs/core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { seededRandom } from "../device/seeded-random.ts";
import { MirroredKv } from "./mirrored-kv.ts";
import { dataFilePattern, logFilePattern } from "./rocks-engine.ts";
import { damageFile, faultKinds } from "./testing/file-faults.ts";

const seedCount = Number(process.env["CFS_CRASH_RUNS"] ?? (process.env["CFS_LONG"] === "1" ? 2_000 : 40));
const root = mkdtempSync(join(tmpdir(), "cfs-kv-"));
const names = ["a", "b", "c"];
/** By the name of a saved copy: all that it holds. */
const contents = new Map<string, string>();
let writerSeed = 0;

function openOn(directories: readonly string[]): Promise<MirroredKv> {
  const parts = { clock: systemClock(), log: silentLogger, notes: { random: seededRandom(++writerSeed), isAllowed: () => true } };
  const paths = directories.map((name) => join(root, name));
  const listener = { onMemberFailed: () => undefined, onResync: () => undefined };
  return MirroredKv.open(parts, paths, listener, { storeId: "node", writeBufferBytes: 64 << 10 });
}

async function contentOf(kv: MirroredKv): Promise<string> {
  const entries = await kv.scan({ begin: "", end: "z", limit: 10_000 });
  return entries.map(({ key, value }) => `${key}=${Buffer.from(value).toString("hex")}`).join();
}

function restore(saved: string, name: string): void {
  rmSync(join(root, name), { recursive: true, force: true });
  cpSync(join(root, saved), join(root, name), { recursive: true });
}

/** Saves `from` with more batches as `saved`. A long one becomes a table, and skips the log. */
async function save(from: string | null, saved: string, counts: readonly number[]): Promise<void> {
  if (from !== null) for (const name of ["a", "b"]) restore(from, name);
  const [kv, random] = [await openOn(["a", "b"]), seededRandom(++writerSeed)];
  for (const count of counts) {
    kv.write(
      Array.from({ length: count }, () => ({ key: `key ${Math.floor(random.next() * 900)}`, value: random.bytes(new Uint8Array(100)) })),
    );
    await kv.flush({ sync: true });
  }
  contents.set(saved, await contentOf(kv));
  await kv.close();
  restore("a", saved);
}

beforeAll(async () => {
  await save(null, "old", [500, 20]);
  await save("old", "reported", [500, 20, 20]);
  await save("reported", "short", [20]);
  await save("reported", "long", [500]);
});
afterAll(() => rmSync(root, { recursive: true, force: true }));

async function expectWhole(allowed: readonly string[], what: string): Promise<void> {
  const kv = await openOn(names);
  const content = await contentOf(kv).catch(String);
  await kv.scrub();
  // As a server does after its start.
  for (const path of names.map((name) => join(root, name)).filter((one) => !kv.directories.includes(one))) {
    await kv.released(path);
    await kv.addMember(path);
  }
  await kv.close();
  expect(allowed.map((saved) => contents.get(saved)).includes(content), what).toBe(true);
  for (const name of names) {
    await using alone = await openOn([name]);
    expect((await contentOf(alone)) === content, `${what}: copy ${name}`).toBe(true);
  }
}

test("damage in two of three copies costs no batch that was reported", { timeout: 3_600_000 }, async () => {
  for (let seed = 1; seed <= seedCount; seed++) {
    const random = seededRandom(seed);
    const pick = <T>(list: readonly T[]): T => list[Math.floor(random.next() * list.length)];
    const [last, intact, done] = [pick(["short", "long"]), pick(names), [] as string[]];
    for (const name of names) {
      const saved = pick(name === intact ? ["reported", last] : ["old", "reported", last, last]);
      restore(saved, name);
      const files = readdirSync(join(root, name)).filter((file) => dataFilePattern.test(file) || logFilePattern.test(file));
      const [file, kind] = [pick([pick(files), files.findLast((one) => dataFilePattern.test(one))]), pick(faultKinds)];
      if (name !== intact) damageFile(join(root, name, file), kind, random);
      done.push(name === intact ? saved : `${saved} with ${file} ${kind}`);
    }
    const what = `seed ${seed}: ${done.join(", ")}`;
    await expect(expectWhole(["reported", last], what), what).resolves.toBeUndefined();
  }
});

test("copies that have run apart to the same number become equal", async () => {
  for (const [at, saved] of ["short", "long", "long"].entries()) restore(saved, names[at]);
  await expectWhole(["long"], "the writer of most copies");
});
