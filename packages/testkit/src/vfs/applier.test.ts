/** Clones and restores on a memory server: permissions, refusals, lost changes and odd shapes. */
import { draftName, errnoByCode, rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { inodeFlag } from "@cfs/namespace";
import { unfinishedMark } from "@cfs/vfs";
import { expect, test } from "vitest";
import { abortedAfter, ApplierBed, textsOf } from "./applier-bed.ts";
import { ada, newDirectory, newFile, root } from "./fixture.ts";

const large = Buffer.alloc(9000, "large");

async function withFiles(count: number) {
  const bed = new ApplierBed();
  const top = await bed.directory("a");
  for (let index = 0; index < count; index++) await bed.file(`a/${index}`, index % 2 === 0 ? large : "small");
  return { bed, top };
}

test("a user clones what she may read, owns the copy, and gets no privileges", async () => {
  const { bed, top } = await withFiles(0);
  const { vfs } = bed.mounted;
  await bed.directory("home", 0o777);
  await bed.directory("a/closed", 0o711);
  await bed.directory("a/read-only", 0o555);
  for (const path of ["a/closed/name", "a/read-only/file"]) await bed.file(path, large, 0o444);
  await bed.file("a/secret", "small", 0o640);
  await bed.mounted.make("device", { ...newFile, kind: "block", rdev: 1 }, top);
  const program = await bed.file("a/program", large, 0o6555);
  for (const name of ["user.a", "trusted.a", "security.capability"]) await vfs.setXattr(program, name, Buffer.from("1"), 0, false, root);
  await vfs.setFlags(program, inodeFlag.immutable | inodeFlag.noDump, root);
  for (const cut of [null, await bed.cut()]) {
    const { problems } = await bed.clone(cut, top, `home/${cut}`, { caller: ada });
    expect(problems.map(({ path, code }) => `${path} ${code}`).sort()).toEqual([
      "closed ACCESS_DENIED",
      "device NOT_PERMITTED",
      "secret ACCESS_DENIED",
    ]);
    const copy = await bed.describe(`home/${cut}`);
    expect([...copy.keys()]).toEqual(["", "/program", "/read-only", "/read-only/file"]);
    expect(copy.get("/program")?.text).toMatch(/^file 555 1000:100 f4 .* user.a=31$/);
    await expect(bed.clone(cut, top, "b", { caller: ada })).rejects.toThrow("may not make /b");
    await expect(bed.clone(cut, await bed.ino("a/secret"), "home/b", { caller: ada })).rejects.toThrow("may not read");
  }
});

test("a target must be new, empty, or an unfinished clone of the same source", async () => {
  const { bed, top } = await withFiles(20);
  const other = await bed.directory("other");
  await bed.mounted.make("link", { ...newFile, kind: "symlink", target: Buffer.from("other") });
  await expect(bed.clone(null, other, "a")).rejects.toMatchObject({ code: "NOT_EMPTY" });
  await expect(bed.clone(null, other, "other")).rejects.toThrow("the source itself");
  await expect(bed.clone(null, top, "link")).rejects.toThrow("is a symlink");
  await expect(bed.clone(null, top, "link/b")).rejects.toThrow("is a symlink");
  await expect(bed.clone(null, await bed.ino("a/0"), "a/1")).rejects.toMatchObject({ code: "EXISTS" });
  await expect(bed.clone(null, top, "b", { signal: abortedAfter(11) })).rejects.toThrow("stopped");
  await expect(bed.clone(null, other, "b")).rejects.toMatchObject({ code: "NOT_EMPTY" });
  await bed.mounted.vfs.rename(...(await bed.place("a")), ...(await bed.place("b/a")), 0, root);
  await expect(bed.clone(null, top, "b")).rejects.toThrow("the source lies inside the target");
  await bed.mounted.vfs.rename(...(await bed.place("b/a")), ...(await bed.place("a")), 0, root);
  expect(await bed.clone(null, top, "b")).toMatchObject({ unchangedCount: 10, madeCount: 11 });
  expect(textsOf(await bed.describe("b"))).toEqual(textsOf(await bed.describe("a")));
});

test("a clone announces its result while the same command can still complete it", async () => {
  const { bed, top } = await withFiles(2);
  await expect(bed.clone(null, top, "b", { onFilled: () => Promise.reject(new Error("lost")) })).rejects.toThrow("lost");
  const heard: unknown[] = [];
  const result = await bed.clone(null, top, "b", { onFilled: async (...all) => void heard.push(...all) });
  expect(heard).toEqual([await bed.ino("b"), 0, result]);
});

test("a file that somebody has put into an unfinished clone does not get the owner of the source", async () => {
  const { bed, top } = await withFiles(0);
  const { mtime } = await bed.mounted.attributes(await bed.file("a/program", "good", 0o4755));
  const cut = await bed.cut();
  await bed.mounted.vfs.setXattr(await bed.directory("b", 0o777), unfinishedMark, Buffer.from(`snapshot ${cut} ${top}`), 0, false, root);
  await bed.mounted.change(await bed.file("b/program", "evil", 0o4755, ada), { mtime });
  await bed.clone(cut, top, "b");
  expect(textsOf(await bed.describe("b"))).toEqual(textsOf(await bed.describe("a")));
});

test("a copy that the server refuses fails the clone, stays an error for programs, and is made by the next run", async () => {
  const { bed, top } = await withFiles(2);
  await bed.mounted.change(await bed.ino("a/0"), { sizeBytes: 2 ** 33 });
  const cut = await bed.cut();
  bed.mounted.server.refuse = ({ type }) => (type === "copyRange" ? errnoByCode.NO_SPACE : 0);
  await expect(bed.clone(cut, top, "b")).rejects.toMatchObject({ code: "NO_SPACE" });
  await expect(bed.clone(cut, await bed.ino("a/0"), "file")).rejects.toMatchObject({ code: "NO_SPACE" });
  await expect(bed.mounted.vfs.syncAll()).rejects.toMatchObject({ code: "NO_SPACE" });
  expect((await bed.mounted.list()).map(({ name }) => name).sort()).toEqual([".", "..", "a", "b"]);
  bed.mounted.server.refuse = () => 0;
  await bed.clone(cut, top, "b");
  expect(textsOf(await bed.describe("b"))).toEqual(textsOf(await bed.describe("a")));
});

test("a snapshot that is deleted meanwhile fails the clone", async () => {
  const { bed, top } = await withFiles(100);
  const cut = await bed.cut();
  await expect(bed.clone(cut, top, "b", { turn: async () => bed.mounted.server.dropCut(cut) })).rejects.toThrow("snapshot was deleted");
});

test("a target inside its source is left out, and a tree may be very deep", async () => {
  const { bed, top } = await withFiles(1);
  let deepest = top;
  for (let depth = 0; depth < 3_000; depth++) deepest = await bed.mounted.make("d", newDirectory, deepest);
  const totals = new Set<number | null>();
  const result = await bed.clone(null, top, "a/d/copy", { onProgress: ({ totalCount }) => totals.add(totalCount) });
  expect([result.madeCount, result.problems, [...totals]]).toEqual([3_002, [], [null, 3_002]]);
  await expect(bed.ino("a/d/copy/d/copy")).rejects.toMatchObject({ code: "NOT_FOUND" });
});

test("a restore touches only what differs, and brings a deleted directory back with those above it", async () => {
  const { bed } = await withFiles(0);
  const { vfs } = bed.mounted;
  await bed.directory("a/b", 0o750);
  const top = await bed.directory("a/b/c");
  for (const name of ["same", "edited"]) await bed.file(`a/b/c/${name}`, large);
  const [cut, then] = [await bed.cut(), await bed.describe("a/b/c")];
  await bed.write(await bed.ino("a/b/c/edited"), 0, "new");
  expect(await bed.restore(cut, top)).toMatchObject({ changedCount: 1, unchangedCount: 1, madeCount: 0, removedCount: 0 });
  expect((await bed.describe("a/b/c")).get("/same")).toEqual(then.get("/same"));
  await vfs.rename(...(await bed.place("a/b")), ...(await bed.place("moved")), 0, root);
  await bed.file("a/b", "");
  await expect(bed.restore(cut, top)).rejects.toThrow("/a/b is a file now");
  await vfs.unlink(await bed.ino("a"), "b" as Name, root);
  await bed.restore(cut, top);
  for (const path of ["a/b/c", "moved/c"]) expect(textsOf(await bed.describe(path))).toEqual(textsOf(then));
  expect((await bed.mounted.attributes(await bed.ino("a/b"))).mode).toBe(0o750);
});

test("a restore of the whole file system leaves the folders of gateways as they are", async () => {
  const { bed } = await withFiles(1);
  for (const path of [".volumes", "a/.volumes"]) await bed.directory(path);
  const files = [await bed.file(".volumes/disk", large), await bed.file("a/.volumes/file", large)];
  const [cut, old] = [await bed.cut(), textsOf(await bed.describe("a"))];
  for (const ino of files) await bed.write(ino, 0, "newer");
  await bed.directory(".nfs-stores");
  await bed.file(".nfs-stores/share", "small");
  const ofGateways = async () => [textsOf(await bed.describe(".volumes")), textsOf(await bed.describe(".nfs-stores"))];
  const present = await ofGateways();
  await bed.restore(cut, rootInode);
  expect([await ofGateways(), textsOf(await bed.describe("a"))]).toEqual([present, old]);
});

test("clones and restores leave drafts alone, and no file of a user becomes one", async () => {
  const { bed, top } = await withFiles(1);
  const { vfs } = bed.mounted;
  const [finished, running, own] = [draftName("site", "1"), draftName("sync", "2"), draftName("restore", "3")];
  for (const path of ["a/.cfs-s3", "a/.cfs-s3/uploads"]) await bed.directory(path);
  for (const name of [finished, ".cfs-s3/uploads/aborted"]) await bed.file(`a/${name}`, large);
  const cut = await bed.cut();
  await expect(async () => vfs.rename(top, "0" as Name, top, running, 0, root)).rejects.toMatchObject({ code: "NOT_PERMITTED" });
  await vfs.rename(top, finished, top, "finished" as Name, 0, root);
  await vfs.unlink(...(await bed.place("a/.cfs-s3/uploads/aborted")), root);
  await bed.directory("a/new");
  for (const name of [running, own, `new/${running}`, ".cfs-s3/uploads/running"]) await bed.file(`a/${name}`, large);
  expect((await bed.restore(cut, top)).problems).toEqual([]);
  const drafts = [`/${running}`, "/.cfs-s3", "/.cfs-s3/uploads", "/.cfs-s3/uploads/running"];
  expect([...(await bed.describe("a")).keys()]).toEqual(["", ...drafts, "/0"]);
  await bed.clone(null, top, "b");
  expect([...(await bed.describe("b")).keys()]).toEqual(["", "/.cfs-s3", "/0"]);
});
