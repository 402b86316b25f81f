/** A restore in place beside the other services, on a real engine with two shards. */
import { setImmediate } from "node:timers/promises";
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { CachedVfs, clone, inodeIn, restore, viewSource } from "@cfs/vfs";
import type { ApplyResult } from "@cfs/vfs";
import { expect, onTestFinished, test } from "vitest";
import { PathShell } from "../sim/mount/path-shell.ts";
import { root } from "./fixture.ts";

const none = { hard: 0, soft: 0, overSinceSec: 0 };
const text = (kibibytes: number): string => "x".repeat(kibibytes << 10);
const linesOf = ({ problems }: ApplyResult): string[] => problems.map(({ path, message }) => `${path}: ${message}`).sort();

/** All snapshots are of /top. */
async function start() {
  const bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const { engine } = bed;
  const remote = await bed.connect();
  const vfs = new CachedVfs({ remote, clock: systemClock(), logger: silentLogger });
  onTestFinished(() => vfs.close().then(() => bed[Symbol.asyncDispose]()));
  const shell = new PathShell(vfs);
  await shell.mkdir("top");
  const inoOf = async (path: string) => {
    await engine.snapshots.flushMounts();
    return (await shell.stat(path)).ino;
  };
  const top = await inoOf("top");
  const optionsOf = async () => {
    await engine.snapshots.flushMounts();
    const source = viewSource(vfs.liveTree, remote, (await engine.snapshots.named("s" as Name)).cut);
    const { signal } = new AbortController();
    return { tree: vfs.liveTree, source, caller: root, signal, turn: () => setImmediate(), onProgress: () => undefined };
  };
  return {
    engine,
    shell,
    inoOf,
    async make(files: Record<string, string>) {
      for (const [path, data] of Object.entries(files))
        await (path.endsWith("/") ? shell.mkdir(path.slice(0, -1)) : shell.write(path, data));
    },
    files: async () =>
      Object.keys(await shell.tree())
        .filter((path) => path.startsWith("top/"))
        .sort(),
    snapshot: () => engine.snapshots.create({ name: "s" as Name, isScheduled: false }, async () => ({ root: top, path: "/top" })),
    async restore() {
      const options = await optionsOf();
      return restore(options, await inodeIn(options.source, top), async () => undefined);
    },
    async cloneTo(name: string) {
      const options = await optionsOf();
      return clone(options, await inodeIn(options.source, top), [name as Name]);
    },
    lock: async (path: string) => engine.keep.retention.file(await inoOf(path), { kind: "hold", isHeld: true }),
    async limit(path: string, limits: { kibibytes?: number; inodes?: number }) {
      const account = { kind: "directory", id: await inoOf(path) } as const;
      const [bytes, inodes] = [
        { ...none, hard: (limits.kibibytes ?? 0) << 10 },
        { ...none, hard: limits.inodes ?? 0 },
      ];
      await engine.quotas.set(account, `/${path}`, () => ({ ...account, bytes, inodes, graceSec: 0 }));
      await engine.trees.whenCounted(account.id);
      await engine.snapshots.flushMounts();
    },
  };
}

test("locked files stay at their paths and are named, and all else is restored", async () => {
  const { shell, make, files, snapshot, restore, lock } = await start();
  await make({ "case/": "", "case/contract": "1", "case/note": "2", "top/d/": "", "top/d/old": "3", "top/f": "4" });
  await snapshot();
  await shell.rename("case", "top/case");
  await shell.rename("top/d", "top/moved");
  await shell.rename("top/f", "top/g");
  await make({ "top/d/": "", "top/d/new": "5", "top/f": "6", "top/moved/kept": "7" });
  for (const path of ["top/case/contract", "top/d/new", "top/f", "top/moved/kept"]) await lock(path);
  for (let run = 0; run < 2; run++) {
    const lines = linesOf(await restore());
    const locked = lines.filter((line) => line.includes("retention has locked it")).map((line) => line.split(":")[0]);
    expect([...new Set(locked)]).toEqual(["case/contract", "d/new", "f", "moved/kept"]);
    expect(lines).toContain("g: it stays here, because its place in the snapshot is not free");
    expect(await files()).toEqual(["top/case/contract", "top/d/new", "top/d/old", "top/f", "top/g", "top/moved/kept"]);
  }
});

test("the trash has what a restore removes under its real name, and nothing else", async () => {
  const { engine, shell, make, snapshot, restore } = await start();
  await engine.trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]);
  await make({ "thesis/": "", "thesis/text": "1", letter: "2", "top/a": "3", "top/b": "4" });
  await snapshot();
  for (const name of ["thesis", "letter"]) await shell.rename(name, `top/${name}`);
  for (const name of ["a", "b"]) await shell.rename(`top/${name}`, `top/${name}2`);
  // With a name outside, it waits in the stash in vain.
  await shell.link("top/b2", "outside");
  expect((await restore()).problems).toEqual([]);
  await engine.trash.whenJudged();
  const paths: string[] = [];
  let after = null;
  do {
    const page = await engine.trash.answer({ action: "list", caller: root, path: "", parent: 0, after });
    paths.push(...page.entries.map(({ path }) => path));
    after = page.next;
  } while (after !== null);
  expect(paths.sort()).toEqual(["/top/b2", "/top/letter", "/top/thesis", "/top/thesis/text"]);
});

test.each([
  ["a", "z"],
  ["z", "a"],
])("a restore whose result fits the quota works: %s was large, and %s is", async (then, now) => {
  const { shell, make, snapshot, restore, limit } = await start();
  await make({ [`top/${then}`]: text(80), [`top/${now}`]: "small", "top/m": "moved" });
  await limit("top", { kibibytes: 100, inodes: 4 });
  await snapshot();
  const wanted = await shell.tree();
  await shell.change(`top/${then}`, { sizeBytes: 0 });
  await make({ [`top/${now}`]: text(80) });
  // The quota has no inode left for a stash.
  await shell.rename("top/m", "top/n");
  expect((await restore()).problems).toEqual([]);
  expect(await shell.tree()).toEqual(wanted);
});

test("a file that a quota refuses is named with the quota's path, leaves nothing, and stops no other", async () => {
  const { shell, make, snapshot, cloneTo, limit } = await start();
  await make({ "top/a": "1", "top/large": text(80), "top/m": "2", "top/z": "3", "copy/": "" });
  await snapshot();
  await limit("copy", { kibibytes: 50 });
  expect(linesOf(await cloneTo("copy"))).toEqual(["large: the quota of /copy is used up"]);
  expect(
    Object.keys(await shell.tree())
      .filter((path) => path.startsWith("copy/"))
      .sort(),
  ).toEqual(["copy/a", "copy/m", "copy/z"]);
  await limit("copy", { kibibytes: 100 });
  expect(await cloneTo("copy")).toMatchObject({ problems: [], unchangedCount: 3 });
});

test("a restore leaves the files of caches, which no snapshot has", async () => {
  const { engine, make, files, inoOf, snapshot, restore } = await start();
  const makeCache = async (path: string): Promise<void> => {
    await make({ [`${path}/`]: "" });
    await engine.keep.directories.setCache({ root: await inoOf(path), path: `/${path}`, ttlSec: 3_600, sizeBytes: 0 });
    await make({ [`${path}/f`]: "1" });
  };
  await makeCache("top/old");
  await snapshot();
  await makeCache("top/new");
  expect(linesOf(await restore())).toEqual(["new: it stays, because it is a cache"]);
  expect(await files()).toEqual(["top/new/f", "top/old/f"]);
});

test("a directory that was made again stays, and so keeps its settings", async () => {
  const { shell, make, files, inoOf, snapshot, restore } = await start();
  await make({ "top/d/": "", "top/d/old": "1" });
  await snapshot();
  await shell.remove("top/d/old");
  await shell.remove("top/d");
  await make({ "top/d/": "", "top/d/new": "2" });
  const ino = await inoOf("top/d");
  expect((await restore()).problems).toEqual([]);
  expect([await files(), await inoOf("top/d")]).toEqual([["top/d/old"], ino]);
});
