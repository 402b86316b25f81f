import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { mustHaveRsync } from "./copy-tree.ts";
import { checkNewDrives, mustNameAllDrives, mustNotOverlap, oldFileSystemId } from "./drive-checks.ts";
import { markName } from "./unfinished-mark.ts";

const base = mkdtempSync(join(tmpdir(), "cfs-upgrade-"));
afterAll(() => rmSync(base, { recursive: true }));
const [oldId, newId, otherId] = ["a".repeat(32), "b".repeat(32), "c".repeat(32)];

function drive(files: Readonly<Record<string, string>> = {}): string {
  const path = mkdtempSync(join(base, "d"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(path, name), text);
  return path;
}

const identity = (clusterId: string): Record<string, string> => ({ "identity.json": JSON.stringify({ clusterId }) });

test("drives must not overlap, also through links", async () => {
  const [outer, link] = [drive(), join(base, "link")];
  mkdirSync(join(outer, "inner"));
  symlinkSync(join(outer, "inner"), link);
  await expect(mustNotOverlap([outer, outer])).rejects.toThrow("overlap");
  await expect(mustNotOverlap([outer, link])).rejects.toThrow("overlap");
  await expect(mustNotOverlap([link, outer])).rejects.toThrow("overlap");
  await expect(mustNotOverlap([link, drive()])).resolves.toBeUndefined();
});

test("the old drives are drives of one file system", async () => {
  expect(await oldFileSystemId([drive(identity(oldId)), drive(identity(oldId))])).toBe(oldId);
  await expect(oldFileSystemId([drive(identity(oldId)), drive()])).rejects.toThrow("has no identity.json");
  await expect(oldFileSystemId([drive(identity(oldId)), drive(identity(otherId))])).rejects.toThrow("different file systems");
  await expect(oldFileSystemId([drive({ "identity.json": "null" })])).rejects.toThrow("does not describe a drive");
});

test("the new drives are empty, or belong to an unfinished upgrade of the same file system", async () => {
  const unfinished = drive({ ...identity(newId), [markName]: `${oldId}\n` });
  expect(await checkNewDrives([drive(), drive({ [markName]: "" })], oldId)).toEqual({ isResumed: false, hasDiffered: false });
  expect(await checkNewDrives([drive(identity(newId)), unfinished], oldId)).toEqual({ isResumed: true, hasDiffered: false });
  await expect(checkNewDrives([unfinished], otherId)).rejects.toThrow("upgrade of another file system");
  await expect(checkNewDrives([unfinished, drive(identity(otherId))], oldId)).rejects.toThrow("holds a file system already");
  await expect(checkNewDrives([drive({ notes: "" })], oldId)).rejects.toThrow("it contains notes");
});

test("a machine without rsync gets an error that names it", () => {
  vi.stubEnv("PATH", base);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(mustHaveRsync).toThrow("needs rsync 3.2");
});

test("copies of some drives do not lead the old server to an original", async () => {
  const named = (driveId: string) => ({ "identity.json": JSON.stringify({ driveId }) });
  const originals = [drive(named("0")), drive(named("1"))];
  const book = JSON.stringify({ drives: originals.map((path, index) => ({ driveId: `${index}`, path, state: "member" })) });
  const copies = ["0", "1"].map((driveId) => drive({ ...named(driveId), "drives.json": book }));
  await expect(mustNameAllDrives(copies)).resolves.toBeUndefined();
  await expect(mustNameAllDrives(copies.slice(0, 1))).rejects.toThrow(`lacks the drive ${originals[1]}`);
  rmSync(originals[1] ?? "", { recursive: true });
  await expect(mustNameAllDrives(copies.slice(0, 1))).resolves.toBeUndefined();
  await expect(mustNotOverlap(originals)).rejects.toThrow("does not exist");
});
