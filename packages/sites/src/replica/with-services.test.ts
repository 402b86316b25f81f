/** Replicas beside caches, drafts, locks, quotas, the trash and full drives. */
import { randomBytes } from "node:crypto";
import { draftName, rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { inodeFlag, isSealed } from "@cfs/namespace";
import { script, SiteBed } from "@cfs/testkit/sim";
import type { SimSite } from "@cfs/testkit/sim";
import { expect, test, vi } from "vitest";
import { superuser } from "./edit.ts";
import { pageShape } from "./item-format.ts";
import { replyShapes } from "./message-format.ts";
import type { ReplicaStatus, SiteReplica } from "./ports.ts";
import { decode, encode } from "./shape-format.ts";

vi.setConfig({ testTimeout: 180_000 });

const mebibyte = 1 << 20;
const ways = ["both ways", "one way"] as const;
const statusOf = (site: SimSite): ReplicaStatus => (site.replica as SiteReplica).status();

async function paired(way: (typeof ways)[number], ...lines: string[]): Promise<SiteBed> {
  const bed = await SiteBed.booted();
  bed.connect(way === "one way");
  await bed.change(bed.a, script(...lines));
  return bed;
}

async function inoOf(bed: SiteBed, site: SimSite, path: string): Promise<InodeNumber> {
  return (await bed.on(site, (shell) => shell.stat(path))).ino;
}

async function setFlags(bed: SiteBed, path: string, flags: number): Promise<void> {
  const ino = await inoOf(bed, bed.b, path);
  await bed.on(bed.b, async ({ vfs }) => vfs.setFlags(ino, flags, superuser));
}

async function hold(bed: SiteBed, path: string, isHeld: boolean): Promise<void> {
  await bed.finish(bed.b.engine.keep.retention.file(await inoOf(bed, bed.b, path), { kind: "hold", isHeld }));
}

async function isLocked(bed: SiteBed, path: string): Promise<boolean> {
  const ino = await inoOf(bed, bed.b, path);
  return isSealed(await bed.on(bed.b, async () => bed.b.mounted.vfs.liveTree.existing(ino)));
}

/** The site that sends hears of it, and the rounds go on for a while. */
async function untilRefused(bed: SiteBed, ...texts: string[]): Promise<void> {
  const isNamed = (): boolean => texts.every((text) => statusOf(bed.a).peerProblem?.message.includes(text));
  await bed.until(isNamed, texts.join());
  await bed.pass(7);
  expect([isNamed(), statusOf(bed.a).isInSync, statusOf(bed.b).isInSync]).toEqual([true, false, false]);
  expect(statusOf(bed.b).problem?.text).not.toMatch(/inode \d/);
}

async function endsWell(bed: SiteBed): Promise<void> {
  await bed.change(bed.a, script());
  expect([await bed.listed(bed.a), await bed.listed(bed.b)]).toEqual([[], []]);
}

async function snapshotCount(bed: SiteBed, site: SimSite): Promise<number> {
  return (await bed.finish(site.engine.snapshots.list())).length;
}

async function trashOf(bed: SiteBed, site: SimSite): Promise<string[]> {
  await bed.finish(site.engine.trash.whenJudged());
  const ids = await bed.finish(Promise.all(site.engine.shards.list.map(({ state }) => state.trash.list(0, null, 100))));
  return ids.flat().map(({ name }) => name);
}

/** Site b has received a part of the file `big`. */
async function inTransfer(bed: SiteBed): Promise<void> {
  const { receivedBytes } = statusOf(bed.b);
  [bed.isCut, bed.bytesPerSec] = [true, 2 * mebibyte];
  await bed.on(bed.a, bed.fill("big", 0, 9 * mebibyte));
  bed.isCut = false;
  await bed.until(() => statusOf(bed.b).receivedBytes > receivedBytes + mebibyte, "some bytes");
  [bed.isCut, bed.bytesPerSec] = [true, 0];
  await bed.pass(0.5);
}

test.each(ways)("%s: a cache refuses the files of the other site, and removes none there", async (way) => {
  const bed = await paired(way, "mkdir kv", "write moved 1");
  const { a, b } = bed;
  const cache = { root: await inoOf(bed, b, "p/kv"), path: "/p/kv" };
  await bed.finish(b.engine.keep.directories.setCache({ ...cache, ttlSec: 3_600, sizeBytes: 0 }));
  await bed.on(b, script("write kv/own 1"));
  await bed.on(a, script("write kv/f 2", "mkdir kv/d", "write kv/d/g 3", "rename moved kv/moved", "write later 4"));
  await untilRefused(bed, "a cache on this site", "/kv/f", "/kv/d");
  expect(await bed.files(a)).toEqual({ "p/kv/f": "2", "p/kv/d/g": "3", "p/kv/moved": "1", "p/later": "4" });
  expect(await bed.files(b)).toEqual({ "p/kv/own": "1", "p/later": "4" });
  await bed.on(b, script("remove kv/own"));
  await bed.finish(b.engine.keep.directories.removeCache(cache));
  await endsWell(bed);
  expect(await bed.files(b)).toMatchObject({ "p/kv/d/g": "3" });
});

test("a draft stays on its site until it is finished, and keeps its directory", async () => {
  const bed = await paired("both ways", "mkdir d");
  const { a, b } = bed;
  const [tree, file] = [draftName("clone", "1"), draftName("sync", "2")];
  await bed.on(a, script(`mkdir ${tree}`, `mkdir ${tree}/in`, `write d/${file} 1`, "write first 1"));
  await bed.settle();
  await bed.on(a, script(`write ${tree}/in/f 2`, "write second 1"));
  await bed.on(b, script("remove d"));
  await bed.settle();
  expect(await bed.files(b)).toEqual({ "p/d/": "", "p/first": "1", "p/second": "1" });
  await bed.change(a, script(`rename ${tree} tree`, `rename d/${file} d/f`));
  expect(await bed.files(b)).toMatchObject({ "p/tree/in/f": "2", "p/d/f": "1" });
});

test("drafts that a site of release 0.2.0 sends are neither made here nor removed there", async () => {
  const bed = await paired("both ways");
  bed.onReply = (reply) => {
    const page = Buffer.from(reply).includes("fresh") ? decode(replyShapes.page, reply) : null;
    if (page?.type !== "value") return reply;
    const items = decode(pageShape, page.value).map((item) =>
      "name" in item && item.name === "fresh" ? { ...item, name: draftName("sync", "1") } : item,
    );
    return encode(replyShapes.page, { type: "value", value: encode(pageShape, items) });
  };
  await bed.on(bed.a, script("mkdir fresh", "write fresh/f 1", "write g 2"));
  await bed.settle();
  expect([await bed.files(bed.a), await bed.files()]).toEqual([{ "p/fresh/f": "1", "p/g": "2" }, { "p/g": "2" }]);
});

test.each(ways)("%s: locks and flags hold back their own changes, which arrive when they end", async (way) => {
  const names = ["moved", "mode", "replaced", "linked"];
  const bed = await paired(way, ...names.map((name) => `write ${name} 1`), "mkdir closed", "mkdir log", "mkdir top", "write top/f 1");
  const { a, b } = bed;
  for (const name of names) await hold(bed, `p/${name}`, true);
  await setFlags(bed, "p/closed", inodeFlag.immutable);
  await setFlags(bed, "p/log", inodeFlag.appendOnly);
  const top = { root: await inoOf(bed, b, "p/top"), path: "/p/top" };
  await bed.finish(b.engine.keep.directories.setDefault({ ...top, keepSec: 60, afterSec: 3_600 }));
  await bed.settle();
  bed.isCut = true;
  await bed.on(a, script("rename moved there", "chmod mode 600", "write new 2", "rename new replaced", "link linked second"));
  await bed.on(a, script("write closed/f 3", "write log/f 4", "rename top renamed", "write later 5"));
  bed.isCut = false;
  await untilRefused(bed, "also refused", "more");
  const unchanged = Object.fromEntries(names.map((name) => [`p/${name}`, "1"]));
  expect(await bed.files()).toEqual({ ...unchanged, "p/closed/": "", "p/log/f": "4", "p/top/f": "1", "p/later": "5" });
  const wanted = await bed.files(a);
  for (const name of names) await hold(bed, `p/${name}`, false);
  for (const path of ["p/closed", "p/log"]) await setFlags(bed, path, 0);
  await bed.finish(b.engine.keep.directories.removeDefault(top));
  await endsWell(bed);
  expect(await bed.files()).toEqual(wanted);
  expect(Object.keys(wanted)).not.toContain("p/moved");
});

test("a lock that begins and ends between two rounds is no change of a copy", async () => {
  const bed = await paired("one way", "write f 1");
  bed.isCut = true;
  for (const isHeld of [true, false]) await hold(bed, "p/f", isHeld);
  await bed.change(bed.a, script("write other 2"));
  await bed.change(bed.a, script("write f 3"));
  expect(await bed.listed(bed.b)).toEqual([]);
});

test("a copy removes all but its locked file, and that one when the lock ends", async () => {
  const bed = await paired("one way", "mkdir d", "write d/1 1", "write d/locked 2", "write d/3 3");
  await hold(bed, "p/d/locked", true);
  await bed.on(bed.a, script("remove d/1", "remove d/locked", "remove d/3", "remove d"));
  await untilRefused(bed, "/d/locked: it is immutable");
  await bed.on(bed.a, script("write later 4"));
  await bed.pass(7);
  expect(await bed.files()).toEqual({ "p/d/locked": "2", "p/later": "4" });
  expect(await snapshotCount(bed, bed.b)).toBe(1);
  await hold(bed, "p/d/locked", false);
  await endsWell(bed);
});

test("moves and links cross a quota that only one site has, as soon as they fit", async () => {
  const bed = await paired("both ways", "mkdir q", "mkdir d", "write d/f 1", "write g 2", "write h 3");
  const { a, b } = bed;
  await bed.change(a, bed.fill("d/big", 0, mebibyte));
  await bed.setQuota(b, mebibyte / 2, 0, "p/q");
  const { sentBytes } = a;
  await bed.on(a, script("rename d q/d", "link g q/g", "rename h q/h"));
  await untilRefused(bed, "/q/d: it needs", "the quota of /p/q");
  expect(Object.keys(await bed.files()).sort()).toEqual(["p/d/big", "p/d/f", "p/g", "p/q/g", "p/q/h"]);
  await bed.setQuota(b, 2 * mebibyte, 0, "p/q");
  await endsWell(bed);
  await bed.change(a, script("write g 4", "rename q/d back"));
  expect(a.sentBytes).toBe(sentBytes + 1);
});

test("a file that fits a quota only in place of the old one arrives", async () => {
  const bed = await paired("one way");
  await bed.change(bed.a, bed.fill("backup", 0, mebibyte));
  await bed.setQuota(bed.b, 1.5 * mebibyte, 0);
  bed.isCut = true;
  await bed.on(bed.a, bed.fill("new", 0, mebibyte));
  await bed.on(bed.a, script("rename new backup"));
  await endsWell(bed);
  expect(Object.keys(await bed.files())).toEqual(["p/backup"]);
});

test.each(["full drives", "a quota on the root"])("with %s on both sites, removals arrive and old snapshots go", async (kind) => {
  const bed = await paired("both ways");
  const { a, b } = bed;
  for (const name of ["one", "two"]) await bed.change(a, bed.fill(name, 0, 100_000));
  bed.isCut = true;
  await bed.on(a, bed.fill("new", 0, mebibyte));
  for (const site of bed.sites) {
    if (kind !== "full drives") await bed.setQuota(site, 1, 0, "");
    else for (const server of site.servers.list) server.freeBytes = 0;
  }
  await bed.pass(15);
  bed.isCut = false;
  await untilRefused(bed, "/new: ");
  expect(await snapshotCount(bed, b)).toBe(2);
  await bed.on(a, script("remove one"));
  await bed.on(b, script("remove two"));
  b.restart();
  await bed.pass(10);
  expect([Object.keys(await bed.files(a)), await bed.files(b)]).toEqual([["p/new"], { "p/": "" }]);
  if (kind === "full drives") expect(statusOf(b).snapshot).toBeNull();
  for (const site of bed.sites) {
    if (kind !== "full drives") await bed.setQuota(site, 2 ** 40, 0, "");
    else for (const server of site.servers.list) server.freeBytes = 2 ** 40;
  }
  await endsWell(bed);
});

test("the trash gives way to a file that would then fit, and lists only files of users", async () => {
  const bed = await paired("both ways", "write f 0");
  const { a, b } = bed;
  await bed.finish(b.engine.trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]));
  await bed.apart(a, ["write f 1"], ["write f 2"]);
  await bed.decide(a, "theirs");
  // The trash counts what its files take after compression.
  await bed.change(a, (shell) => shell.write("p/old", randomBytes(1.25 * mebibyte).toString("base64")));
  await bed.change(a, script("remove old"));
  expect(await trashOf(bed, b)).toEqual(["old"]);
  await bed.finish(b.engine.trash.shrink(3 * mebibyte));
  expect(await trashOf(bed, b)).toEqual(["old"]);
  const vfs = b.host.mounted?.vfs as typeof b.mounted.vfs;
  const measure = vfs.statistics.bind(vfs);
  vfs.statistics = async (ino) => {
    const real = await measure(ino);
    return { ...real, blocksAvailable: (8 * mebibyte) / real.blockSizeBytes };
  };
  bed.isCut = true;
  await bed.on(a, bed.fill("new", 0, 9 * mebibyte));
  bed.isCut = false;
  await bed.until(() => statusOf(b).problem?.code === "NO_SPACE", "the error");
  await bed.pass(3);
  expect(await trashOf(bed, b)).toEqual([]);
});

test("a retention default on the root locks a copy only when its original is closed, and no state", async () => {
  const bed = await paired("one way");
  const { a, b } = bed;
  await bed.finish(b.engine.keep.directories.setDefault({ root: rootInode, path: "/", keepSec: 3_600, afterSec: 1 }));
  const handle = await bed.on(a, (shell) => shell.open("p/log"));
  await bed.change(a, script("append log one", "write closed 1"));
  b.restart();
  await bed.pass(8);
  expect([await isLocked(bed, "p/log"), await isLocked(bed, "p/closed")]).toEqual([false, true]);
  bed.isCut = true;
  await bed.on(a, script("append log two"));
  await bed.on(a, async ({ vfs }) => vfs.release(handle));
  await bed.pass(8);
  await endsWell(bed);
  await bed.pass(8);
  expect([await isLocked(bed, "p/log"), (await bed.files())["p/log"]]).toEqual([true, "onetwo"]);
});

test("a state and a draft that release 0.2.0 has locked do not stop the pair", async () => {
  const bed = await paired("one way", "write f 1");
  const { a, b } = bed;
  await inTransfer(bed);
  const draft = Object.keys(await bed.files()).find((path) => path.includes(".cfs-draft-site-")) as string;
  const former = draft.replace("-draft", "");
  b.restart();
  await bed.on(b, (shell) => shell.rename(draft, former));
  await hold(bed, former, true);
  await bed.settle();
  await hold(bed, ".cfs-sites/pair/facts", true);
  b.restart();
  await bed.on(a, script("write g 2"));
  await bed.settle();
  expect(Object.keys(await bed.files()).sort()).toEqual([former, "p/big", "p/f", "p/g"]);
  expect(await isLocked(bed, ".cfs-sites/pair/facts")).toBe(false);
  expect([await bed.listed(b), (await bed.verify()).differenceCount]).toEqual([[], 0]);
});

test.each(["a new era", "a removed pair", "an upgrade"])("%s leaves no draft of a transfer", async (event) => {
  const bed = await paired("both ways");
  const { b } = bed;
  await inTransfer(bed);
  const [draft = ""] = Object.keys(await bed.files());
  expect(draft).toContain(".cfs-draft-site-");
  if (event === "a removed pair") {
    await bed.finish(b.leave());
    return expect(await bed.files()).toEqual({ "p/": "" });
  }
  b.restart();
  if (event === "an upgrade") await bed.on(b, (shell) => shell.rename(draft, draft.replace("-draft", "")));
  else for (const { name } of await bed.finish(b.engine.snapshots.list())) await bed.finish(b.engine.snapshots.remove(name));
  await endsWell(bed);
});

test.each(ways)("%s: the pair goes on with a restored directory, and loses no newer file", async (way) => {
  const bed = await paired(way, "write old 1", "write newer 2");
  const { a, b } = bed;
  bed.isCut = true;
  await bed.on(a, script("remove old", "remove newer"));
  await bed.on(a, (shell) => shell.remove("p"));
  bed.isCut = false;
  await bed.until(() => statusOf(a).problem?.text.includes("has been removed") === true, "the error");
  await bed.on(a, (shell) => shell.mkdir("p").then(() => shell.change("p", { uid: 7 })));
  await bed.until(() => statusOf(a).problem?.text.includes("another user") === true, "the error");
  await bed.on(a, script("write old 1"));
  await bed.on(a, (shell) => shell.change("p", { uid: 0 }));
  await bed.change(a, script("write new 3"));
  const isKept = way === "one way";
  expect(await bed.files(b)).toEqual({ "p/old": "1", "p/new": "3", ...(!isKept && { "p/newer": "2" }) });
  expect(await bed.listed(b)).toEqual(isKept ? ["one-way /newer theirs 2"] : []);
});

test.each([
  ["both ways", "a"],
  ["one way", "a"],
  ["one way", "b"],
] as const)("%s: the pair says that the empty directory of site %s is gone, and goes on with a new one", async (way, name) => {
  const bed = await paired(way);
  const [site, other] = name === "a" ? [bed.a, bed.b] : [bed.b, bed.a];
  await bed.on(site, (shell) => shell.remove("p"));
  await bed.pass(15);
  expect([statusOf(site).isInSync, statusOf(other).isInSync]).toEqual([false, false]);
  expect(statusOf(site).problem?.details["next"]).toMatch(/^make it again, or end the pair/);
  expect(statusOf(other).peerProblem?.message).toContain("has been removed");
  await bed.on(site, (shell) => shell.mkdir("p"));
  await bed.until(() => statusOf(site).isInSync && statusOf(other).isInSync, "the new directory");
  await bed.change(bed.a, script("write new 1"));
  expect(await bed.files()).toEqual({ "p/new": "1" });
});

test.each(ways)("%s: a cache keeps its files when the other site removes its directory", async (way) => {
  const bed = await paired(way, "mkdir kv");
  const { a, b } = bed;
  await bed.finish(b.engine.keep.directories.setCache({ root: await inoOf(bed, b, "p/kv"), path: "/p/kv", ttlSec: 3_600, sizeBytes: 0 }));
  await bed.on(b, script("write kv/own 1"));
  await bed.on(a, script("remove kv", "write later 2"));
  await (way === "one way" ? untilRefused(bed, "it is a cache") : bed.settle());
  expect(await bed.files(b)).toEqual({ "p/kv/own": "1", "p/later": "2" });
});

test("an append-only directory of a copy keeps its files until the flag ends", async () => {
  const bed = await paired("one way", "mkdir d", "write d/f 1");
  await setFlags(bed, "p/d", inodeFlag.appendOnly);
  await bed.on(bed.a, script("remove d/f"));
  await untilRefused(bed, "/d/f", "its directory is immutable or append-only");
  expect(await bed.files()).toMatchObject({ "p/d/f": "1" });
  await setFlags(bed, "p/d", 0);
  await endsWell(bed);
  expect(await bed.files()).toEqual({ "p/d/": "" });
});
