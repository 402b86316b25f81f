import { randomBytes } from "node:crypto";
import {
  chmodSync,
  chownSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { CfsError, draftName, isDraftName } from "@cfs/core";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { paceOf } from "./bandwidth.ts";
import { parseExclusions } from "./exclusions.ts";
import { checkpointBytes } from "./local/drafts.ts";
import { LocalFolder } from "./local/local-folder.ts";
import { LocalSide } from "./local/local-side.ts";
import type { SyncOptions } from "./run.ts";
import { measure, sync } from "./sync.ts";

let base = "";
const at = (path: string) => join(base, path);
const text = (path: string) => readFileSync(at(path), "utf8");
const names = (path: string) => readdirSync(at(path), { recursive: true, encoding: "utf8" }).toSorted();
const usual = {
  isExcluded: () => false,
  deletes: false,
  checks: false,
  isDryRun: false,
  parallelCount: 4,
  signal: new AbortController().signal,
  onChange() {},
  onProgress() {},
};
const run = (options: Partial<SyncOptions> = {}, from = "a", to = "b") =>
  sync(new LocalSide(at(from)), new LocalSide(at(to)), { ...usual, ...options });

function write(files: Record<string, string>) {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(at(path)), { recursive: true });
    writeFileSync(at(path), content);
    utimesSync(at(path), 1000, 1000);
  }
}

beforeEach(() => {
  base = mkdtempSync(join(tmpdir(), "cfs-sync-"));
  return () => rmSync(base, { recursive: true });
});

test("a dry run lists what the run then does, and --delete spares what is excluded", async () => {
  write({ "a/d/new": "12", "a/x.tmp": "3", "b/old/kept.tmp": "", "b/old/gone": "", "b/d": "" });
  const options = { deletes: true, isExcluded: parseExclusions(["*.tmp"]) };
  expect(await measure(new LocalSide(at("a")), { ...usual, ...options })).toBe(2);
  const before = names("b");
  for (const isDryRun of [true, false]) {
    expect(names("b")).toEqual(before);
    const changes: string[] = [];
    await run({ ...options, isDryRun, onChange: (action, path) => action !== "update" && changes.push(`${action} ${path}`) });
    expect(changes).toEqual(["delete old/gone", "delete d", "copy d/", "copy d/new"]);
  }
  expect(names("b")).toEqual(["d", "d/new", "old", "old/kept.tmp"]);
});

test("--delete spares the folders of cfs at the top", async () => {
  write({ "a/d/f": "", "b/.cfs-conflicts/loser": "only copy", "b/d/.volumes": "" });
  await run({ deletes: true });
  expect(names("b")).toEqual([".cfs-conflicts", ".cfs-conflicts/loser", "d", "d/f"]);
});

test.skipIf(process.getuid?.() !== 0)(
  "--delete spares the folders of tenants, also if the source lacks the tenant (needs root)",
  async () => {
    write({ "a/t/f": "", "b/t/.volumes/image": "", "b/u/.nfs-stores/share": "", "b/u/extra": "", "b/user/.volumes/f": "" });
    chownSync(at("b/user/.volumes"), 7, 7);
    await run({ deletes: true });
    expect(names("b")).toEqual(["t", "t/.volumes", "t/.volumes/image", "t/f", "u", "u/.nfs-stores", "u/.nfs-stores/share"]);
  },
);

test("without --delete nothing goes, and no link of the target is followed", async () => {
  write({ "a/file": "1", "a/out/f": "2", "b/file/inner": "3", "elsewhere/f": "mine" });
  symlinkSync("../elsewhere", at("b/out"));
  expect((await run()).problems.map(({ code }) => code)).toEqual(["EXISTS", "EXISTS"]);
  expect(text("b/file/inner")).toBe("3");
  await run({ deletes: true });
  expect(["b/file", "b/out/f", "elsewhere/f"].map(text)).toEqual(["1", "2", "mine"]);
});

test("slips that would destroy a tree are refused", async () => {
  write({ "a/d/f": "1" });
  mkdirSync(at("empty"));
  symlinkSync("a", at("link"));
  for (const [from, to] of [
    ["a", "link"],
    ["a/d", "a"],
    ["a", "link/d/new"],
  ])
    await expect(run({ deletes: true }, from, to)).rejects.toThrow(/inside the other/);
  await expect(run({ deletes: true }, "empty", "a")).rejects.toThrow(/is empty/);
  await expect(run({ deletes: true }, "typo", "a")).rejects.toThrow(/does not exist/);
  expect(names("a")).toEqual(["d", "d/f"]);
});

test("hard links follow the source, and an older backup that shares a file keeps it", async () => {
  write({ "a/one": "x", "a/two": "x" });
  const inodeCount = () => new Set(["b/one", "b/two"].map((path) => statSync(at(path)).ino)).size;
  await run();
  rmSync(at("a/two"));
  linkSync(at("a/one"), at("a/two"));
  await run();
  expect([inodeCount(), (await run()).copiedCount]).toEqual([1, 0]);
  rmSync(at("a/two"));
  write({ "a/two": "x" });
  await run();
  expect(inodeCount()).toBe(2);
  linkSync(at("b/one"), at("backup"));
  chmodSync(at("a/one"), 0o700);
  await run();
  expect(["b/one", "backup"].map((path) => statSync(at(path)).mode & 0o100)).toEqual([0o100, 0]);
});

test("--check finds what size and time hide, and keeps both versions", async () => {
  write({ "a/f": "rot", "b/f": "old", "a/g": "new" });
  expect(await run({ checks: true })).toMatchObject({ checkedCount: 1, problems: [{ path: "f", code: "CORRUPT" }] });
  expect(text("b/f")).toBe("old");
});

test.each(["nothing", "its source", "the release"])("an interrupted file goes on if it can, after a change of %s", async (what) => {
  const changes = what === "its source";
  write({ "a/large": "", "b/large": "old" });
  await using file = await open(at("a/large"), "r+");
  for (const offset of [0, checkpointBytes]) await file.write(randomBytes(4 << 20), 0, 4 << 20, offset);
  const stop = new AbortController();
  const onProgress = (doneBytes: number) => doneBytes > checkpointBytes && stop.abort(new CfsError("INTERRUPTED", "stopped"));
  await expect(run({ signal: stop.signal, onProgress })).rejects.toThrow(/stopped/);
  expect(text("b/large")).toBe("old");
  const [draft = ""] = names("b");
  expect(isDraftName(draft)).toBe(true);
  if (what === "the release") renameSync(at(`b/${draft}`), at(`b/${draft.replace("-draft", "")}`));
  if (changes) await file.write("other", 0).then(() => file.utimes(5, 5));
  expect(await run({ checks: true })).toMatchObject({ copiedBytes: (changes ? 8 : 4) << 20, checkedCount: 1 });
  expect(names("b")).toEqual(["large"]);
  expect(statSync(at("b/large")).blocks * 512).toBeLessThan(9 << 20);
});

test("a file that changes while it is read gets no torn copy", async () => {
  write({ "a/f": "x".repeat(3 << 20) });
  const { problems } = await run({ onProgress: () => writeFileSync(at("a/f"), "y", { flag: "r+" }) });
  expect([problems[0]?.code, existsSync(at("b/f"))]).toEqual(["AGAIN", false]);
});

test("drafts are not copied, and --delete leaves those of other services to them", async () => {
  const [clone, site, own] = [draftName("clone", "1"), draftName("site", "2"), draftName("sync", "3")];
  write({ "a/f": "", [`a/${clone}/inner`]: "", [`a/${own}`]: "", [`a/.cfs-sync-${"0".repeat(24)}`]: "" });
  write({ [`b/${site}`]: "", [`b/${own}`]: "", [`b/.cfs-sync-${"1".repeat(24)}`]: "", [`b/gone/${site}`]: "" });
  expect(await run({ deletes: true, isExcluded: parseExclusions([".*"]) })).toMatchObject({
    copiedCount: 1,
    deletedCount: 1,
    problems: [],
  });
  expect(names("b")).toEqual([site, "f"]);
});

test("a rule with + keeps directories although a later one excludes all", async () => {
  write({ "a/d/f.c": "", "a/d/f.o": "" });
  await run({ isExcluded: parseExclusions(["+ */", "+ *.c", "*"]) });
  expect(names("b")).toEqual(["d", "d/f.c"]);
});

test("all files share one limit of bandwidth", async () => {
  write({ "a/one": "x".repeat(3_000), "a/d/two": "x".repeat(2_000) });
  const delays: number[] = [];
  await run({ pace: paceOf(1_000, { nowMs: () => 0, sleep: async (delayMs) => void delays.push(delayMs) }) });
  expect([delays.length, delays.at(-1)]).toEqual([2, 5_000]);
});

/** The target takes `quotaBytes`, and the file `locked` cannot be replaced. */
function limitTarget(quotaBytes: number): void {
  const { put } = Object.getOwnPropertyDescriptors(LocalFolder.prototype);
  const usedBytes = () =>
    names("b").reduce((sum, path) => sum + (statSync(at(`b/${path}`)).isFile() ? statSync(at(`b/${path}`)).size : 0), 0);
  const spy = vi.spyOn(LocalFolder.prototype, "put").mockImplementation(async function (this: LocalFolder, from, ...rest) {
    if (from.name === "locked") throw new CfsError("NOT_PERMITTED", "it is locked");
    if (usedBytes() + from.sizeBytes > quotaBytes) throw new CfsError("QUOTA", "the quota is full");
    await put.value?.call(this, from, ...rest);
  });
  onTestFinished(() => spy.mockRestore());
}

test("refused files do not stop the others, and what --delete frees elsewhere is used", async () => {
  write({ "a/a/huge": "x".repeat(50), "a/a/locked": "", "a/a/new": "12345678", "a/z/kept": "1", "b/z/kept": "1", "b/z/old": "12345678" });
  limitTarget(10);
  const { problems, ...counts } = await run({ deletes: true, parallelCount: 1 });
  expect(problems.map(({ path, code }) => `${path} ${code}`)).toEqual(["a/locked NOT_PERMITTED", "a/huge QUOTA"]);
  expect(counts).toMatchObject({ problemCount: 2, copiedCount: 2, deletedCount: 1 });
  expect(names("b")).toEqual(["a", "a/new", "z", "z/kept"]);
  expect(statSync(at("b/a")).mtimeMs).toBeCloseTo(statSync(at("a/a")).mtimeMs);
});
