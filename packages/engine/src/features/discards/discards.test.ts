/** A real engine with two shards discards trees. */
import { discardsInode, inodeNumber, rootInode } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { live, shardOf } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { directoryAt, isDeleted } from "../../shards/views/view-paths.ts";
import { EngineBed } from "../../testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const patiently = { timeout: 60_000, interval: 20 };
const slow = { timeout: 120_000 };
const mount = "f".repeat(32) as ClientId;

function toolsOf(bed: EngineBed) {
  let count = 100;
  const namesIn = async (parent: InodeNumber): Promise<string[]> =>
    (await bed.engine.views.list(live, parent, 0, 1_000)).entries.map(({ name }) => name).sort();
  const make = async (parent: InodeNumber, name: string, kind: "file" | "directory", shard = shardOf(parent, 2)): Promise<InodeNumber> => {
    const ino = inodeNumber(count++, shard);
    const node = { kind, mode: 0o755, umask: 0, rdev: 0, target: null };
    await bed.run({ type: "makeNode", parent, name: name as Name, ino, ...node, ...change }, shardOf(parent, 2));
    return ino;
  };
  const rename = (parent: InodeNumber, name: string, newParent: InodeNumber, newName: string, flags = 0): Command => {
    return { type: "rename", parent, name: name as Name, newParent, newName: newName as Name, flags, whiteout: 0, ...change };
  };
  const link = (ino: InodeNumber, parent: InodeNumber, name: string): Promise<void> =>
    bed.run({ type: "link", ino, parent, name: name as Name, ...change }, shardOf(parent, 2));
  const whenEmpty = async (): Promise<void> => {
    await expect.poll(() => namesIn(discardsInode), patiently).toEqual([]);
    // The other shard of the last transaction can still have to finish it.
    await bed.engine.inspection.whileQuiet(async () => undefined);
  };
  /** The file stays until `sharing.closed`. */
  const open = (ino: InodeNumber): void =>
    bed.engine.sharing.release(mount, { type: "release", lease: { key: ino, mode: "none", number: 1 }, openFiles: [ino] });
  return { namesIn, make, rename, link, whenEmpty, open };
}

test("a wide and deep tree over two shards goes, and a file with a name outside stays", slow, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { make, link, namesIn, whenEmpty, open } = toolsOf(bed);
  const { discards, views, keep } = bed.engine;
  const top = await make(rootInode, "top", "directory", 1);
  const shared = await make(rootInode, "shared", "file");
  await link(shared, top, "inside");
  open(shared);
  await Promise.all(Array.from({ length: 300 }, (_, number) => make(top, `f${number}`, "file")));
  for (let [at, depth] = [top, 0]; depth < 80; depth++) at = await make(at, "d", "directory", depth % 9 === 0 ? depth % 2 : undefined);
  const during = vi.spyOn(keep.leases, "during");
  expect(await discards.discard("/top/")).toEqual({ path: "/top", place: `/.cfs-draft-discard-0/${top}-top` });
  expect(await namesIn(rootInode)).toEqual([".cfs-draft-discard-0", "d1", "shared"]);
  expect(await isDeleted(views, top)).toBe(true);
  await whenEmpty();
  // The root, the folder, d1 and the shared file.
  expect(bed.engine.shards.usage().inodes).toBe(4);
  expect((await views.inode(live, shared))?.nlink).toBe(1);
  // Only the pages of the top are larger than the longest way.
  expect(Math.max(...during.mock.calls.map(([inos]) => (inos[0] === top ? 0 : inos.length)))).toBeLessThan(40);
  expect(await bed.check()).toEqual([]);
});

test("open and locked files stay, and go when that ends", slow, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { make, namesIn, whenEmpty, open } = toolsOf(bed);
  const { discards, keep, sharing } = bed.engine;
  const top = await make(rootInode, "top", "directory");
  const below = await make(top, "below", "directory", 1);
  const [held, opened] = [await make(below, "held", "file"), await make(below, "open", "file"), await make(below, "plain", "file")];
  await keep.retention.file(held, { kind: "hold", isHeld: true });
  open(opened);
  await discards.discard("/top");
  await expect
    .poll(() => discards.worker.warnings.join(), patiently)
    .toMatch(/-top still has 1 file that retention.*, and 1 file that a program/);
  expect(await namesIn(below)).toEqual(["held", "open"]);
  sharing.closed(mount, opened);
  await expect.poll(() => namesIn(below), patiently).toEqual(["held"]);
  await keep.retention.file(held, { kind: "hold", isHeld: false });
  await whenEmpty();
  await expect.poll(() => discards.worker.warnings, patiently).toEqual([]);
  expect(await bed.check()).toEqual([]);
});

test("a cache goes with its setting, and so do a schedule and a trash", slow, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { make, whenEmpty } = toolsOf(bed);
  const { discards, keep, trash, schedules } = bed.engine;
  const cache = await make(rootInode, "kv", "directory", 1);
  await keep.directories.setCache({ root: cache, path: "/kv", ttlSec: 0, sizeBytes: 1 << 30 });
  await make(await make(cache, "in", "directory"), "f", "file");
  await expect(discards.discard("/kv/in")).rejects.toThrow("lies in a cache");
  await discards.discard("/kv");
  const top = await make(rootInode, "top", "directory");
  await make(await make(top, "d", "directory", 1), "f", "file");
  await trash.change(() => [rootInode, top].map((root) => ({ root, path: root === top ? "/top" : "/", keepMs: 3_600_000 })));
  await schedules.set({ root: top, path: "/top", everyMs: 3_600_000, keepCount: 1, keepDailyCount: 0 });
  await discards.discard("/top");
  await whenEmpty();
  expect([keep.directories.settings.caches, await schedules.roots(), trash.roots.map(({ path }) => path)]).toEqual([[], [], ["/"]]);
  await expect.poll(() => trash.sums(), patiently).toEqual({ entryCount: 0, heldBytes: 0 });
  expect(await bed.check()).toEqual([]);
});

test("what must stay is refused, and nothing changes", slow, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { make, namesIn } = toolsOf(bed);
  const { discards, keep } = bed.engine;
  const [above, shared] = [await make(rootInode, "above", "directory"), await make(rootInode, "shared", "directory")];
  await keep.directories.setDefault({ root: await make(above, "worm", "directory"), path: "/above/worm", keepSec: 60, afterSec: 60 });
  discards.settled.sharedRoots = () => [shared];
  for (const name of [".volumes", ".cfs-sites", "lost+found", ".cfs-draft-sync-1"]) await make(rootInode, name, "directory");
  await make(rootInode, "file", "file");
  const before = await namesIn(rootInode);
  const refusals = {
    "/": "the root of the file system",
    "/above/..": "is not a path",
    above: "is not a path",
    "/missing": "has no /missing",
    "/file": "is not a directory",
    "/above": "has a directory with a retention default",
    "/above/worm": "is a directory with a retention default",
    "/shared": "shared with another site",
    "/.volumes": "belongs to cfs",
    "/.cfs-sites": "belongs to cfs",
    "/lost+found": "belongs to cfs",
    "/.cfs-draft-sync-1": "belongs to cfs",
  };
  for (const [path, text] of Object.entries(refusals)) await expect(discards.discard(path)).rejects.toThrow(text);
  expect(await namesIn(rootInode)).toEqual(before);
});

test("the directory of a tenant and its folders are refused, and a tree inside stays the tenant's to its end", slow, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { make, link, namesIn, whenEmpty, open } = toolsOf(bed);
  const { discards, trees, sharing, views } = bed.engine;
  const root = await make(await make(rootInode, "teams", "directory"), "a", "directory");
  const [old, volume] = [await make(root, "old", "directory", 1), await make(root, "volume", "directory")];
  const [opened, inVolume, linked] = [await make(old, "f", "file"), await make(volume, "f", "file"), await make(old, "linked", "file")];
  await link(linked, root, "kept");
  await make(await make(root, ".volumes", "directory"), "data", "directory");
  await make(root, "lost+found", "directory");
  await trees.make(root, "/teams/a", "tenant");
  await trees.whenCounted(root);
  await trees.make(volume, "/teams/a/volume", "quota");
  const limits = { bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };
  const tenant = { id: "a".repeat(32), name: "a", root, path: "/teams/a", createdSec: 1, ...limits };
  await bed.run({ type: "changeTrust", nowSec: 1, change: { kind: "addTenant", tenant } });
  for (const path of ["/teams", "/teams/a"]) await expect(discards.discard(path)).rejects.toThrow("the directory of the tenant a");
  for (const name of [".volumes", ".volumes/data", "lost+found"])
    await expect(discards.discard(`/teams/a/${name}`)).rejects.toThrow("belongs to cfs");
  for (const ino of [opened, inVolume]) open(ino);
  for (const name of ["old", "volume"]) await discards.discard(`/teams/a/${name}`);
  await expect.poll(() => namesIn(old), patiently).toEqual(["f"]);
  // This walk passes the folder of discards.
  await trees.make(rootInode, "/", "quota");
  await trees.whenCounted(rootInode);
  expect(await Promise.all([opened, linked, inVolume].map((ino) => trees.treeOf(ino)))).toEqual([root, root, volume]);
  expect((await trees.usageOf(root)).inodes).toBe(9);
  await expect(discards.mustBeOverIn(tenant)).rejects.toThrow("was discarded from /teams/a, and is not deleted yet");
  await discards.mustBeOverIn(await directoryAt(views, live, "/d1"));
  for (const ino of [opened, inVolume]) sharing.closed(mount, ino);
  await whenEmpty();
  await discards.mustBeOverIn(tenant);
  expect([await trees.usageOf(root), await trees.treeOf(linked)]).toEqual([{ bytes: 0, inodes: 5 }, root]);
  expect(await bed.check()).toEqual([]);
});

test("no name gets a tree deleted, no client moves one in, and what is moved out stays", slow, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { make, rename, namesIn, whenEmpty, open } = toolsOf(bed);
  const { discards, shards, views, keep, sharing } = bed.engine;
  const imitation = await make(rootInode, ".cfs-draft-discard-0", "directory");
  const named = await make(imitation, `${inodeNumber(101, 0)}-named`, "directory");
  const top = await make(rootInode, "top", "directory");
  const saved = await make(top, "saved", "directory");
  const [opened] = [await make(top, "open", "file"), await make(saved, "f", "file"), await make(rootInode, "mine", "directory")];
  open(opened);
  // The rename comes after the worker has listed the directory, and before it has its leases.
  const during = keep.leases.during.bind(keep.leases);
  const spy = vi.spyOn(keep.leases, "during").mockImplementation(async (inos, work) => {
    if (inos[0] === saved) await bed.run(rename(top, "saved", rootInode, "saved")).finally(() => spy.mockRestore());
    return during(inos, work);
  });
  expect((await discards.discard("/top")).place).toBe(`/.cfs-draft-discard-1/${top}-top`);
  await expect.poll(() => namesIn(top), patiently).toEqual(["open"]);

  await bed.run({ type: "openSession", clientId: mount });
  let seq = 0;
  const errnoOf = async (command: Command): Promise<number> =>
    (await shards.transactionsOf(0).propose({ clientId: mount, seq: ++seq, seqCount: 1, command, payload: null })).outcome.errno;
  expect(await errnoOf(rename(rootInode, "mine", top, "mine"))).toBe(1);
  expect(await errnoOf(rename(rootInode, "mine", discardsInode, "mine"))).toBe(1);
  expect(await errnoOf(rename(top, "open", rootInode, "mine", 2))).toBe(1);
  expect(await errnoOf(rename(rootInode, ".cfs-draft-discard-1", rootInode, "kept"))).toBe(16);
  sharing.closed(mount, opened);
  await whenEmpty();
  expect([await namesIn(saved), (await directoryAt(views, live, "/saved")).root]).toEqual([["f"], saved]);
  expect(await namesIn(imitation)).toEqual([`${named}-named`]);
  expect(await bed.check()).toEqual([]);
});

test("an entry of the trash outlives its discarded directory, and no restore leads there", slow, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { make, open, whenEmpty } = toolsOf(bed);
  const { discards, trash, sharing } = bed.engine;
  await trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]);
  const top = await make(rootInode, "top", "directory");
  const opened = await make(top, "open", "file");
  open(opened);
  await make(top, "f", "file");
  await bed.run({ type: "unlink", parent: top, name: "f" as Name, directory: false, ...change, time: { sec: 2 ** 32, nsec: 0 } }, 0);
  const listed = async (): Promise<unknown[]> =>
    (await trash.answer({ action: "list", caller: change.caller, path: "", parent: 0, after: null })).entries.map((one) => [
      one.name,
      one.path,
      one.isParentLive,
    ]);
  expect(await listed()).toEqual([["f", "/top/f", true]]);
  await discards.discard("/top");
  expect(await listed()).toEqual([["f", "", false]]);
  sharing.closed(mount, opened);
  await whenEmpty();
  await trash.whenJudged();
  expect(await listed()).toEqual([["f", "", false]]);
  expect(await bed.check()).toEqual([]);
});
