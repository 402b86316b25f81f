/** A real engine with two shards removes the files of a cache. */
import { CfsError, inodeNumber, rootInode, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { live, shardOf } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { sumOf } from "../../shards/shards.ts";
import { EngineBed } from "../../testing/engine-bed.ts";
import { Caches } from "./caches.ts";

const caller = { uid: 0, gid: 0, groups: null };
const patiently = { timeout: 30_000, interval: 20 };
const mebi = 1 << 20;

/** The cache and its directory "d" are in different shards, and so are "moved" and its file. */
async function withFiles(bed: EngineBed) {
  let count = 900;
  const make = async (parent: InodeNumber, name: string, kind: "file" | "directory", shard: number): Promise<InodeNumber> => {
    const [ino, time] = [inodeNumber(count++, shard), { sec: count, nsec: 0 }];
    const node = { kind, mode: 0o755, umask: 0, rdev: 0, target: null };
    await bed.run({ type: "makeNode", parent, name: name as Name, ino, ...node, caller, time }, shardOf(parent, 2));
    return ino;
  };
  const root = await make(rootInode, "kv", "directory", 0);
  await bed.engine.keep.directories.setCache({ root, path: "/kv", ttlSec: 0, sizeBytes: 100 * mebi });
  const directory = await make(root, "d", "directory", 1);
  const inos: InodeNumber[] = [];
  for (const name of ["open", "used", "moved", "new"]) inos.push(await make(directory, name, "file", 1));
  for (const ino of inos) await bed.write({ ino, offsetBytes: 0, lengthBytes: mebi });
  bed.files.clear();
  const names = { parent: directory, name: "moved" as Name, newParent: root, newName: "moved" as Name };
  await bed.run({ type: "rename", ...names, flags: 0, whiteout: 0, caller, time: { sec: 0, nsec: 0 } }, 1);
  const namesIn = async (parent: InodeNumber) => (await bed.engine.views.list(live, parent, 0, 10)).entries.map(({ name }) => name);
  const left = async (): Promise<string[]> => [...(await namesIn(root)), ...(await namesIn(directory))].sort();
  return { root, inos: inos as [InodeNumber, InodeNumber, InodeNumber, InodeNumber], left };
}

test("the least recently used files go, and an open one stays until it is closed", { timeout: 120_000 }, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { keep, sharing } = bed.engine;
  const { root, inos, left } = await withFiles(bed);
  const [open, used] = inos;
  const mount = "f".repeat(32) as ClientId;
  sharing.release(mount, { type: "release", lease: { key: open, mode: "none", number: 1 }, openFiles: [open] });
  keep.cacheFiles.used(used);
  await keep.directories.setCache({ root, path: "/kv", ttlSec: 0, sizeBytes: 2 * mebi });
  await vi.waitFor(() => expect(keep.caches.reports).toMatchObject([{ bytes: 2 * mebi, fileCount: 2, evictedCount: 2 }]), patiently);
  expect(await left()).toEqual(["d", "open", "used"]);
  await keep.directories.setCache({ root, path: "/kv", ttlSec: 1, sizeBytes: 0 });
  await expect.poll(left, patiently).toEqual(["d", "open"]);
  await expect(keep.directories.removeCache({ root, path: "/kv" })).rejects.toThrow("/kv is not empty");
  sharing.closed(mount, open);
  await expect.poll(left, patiently).toEqual(["d"]);
  expect(await bed.check()).toEqual([]);
});

test("the marks count names and growth in caches, and nothing outside", async () => {
  await using bed = await EngineBed.start({ shardCount: 2, driveCount: 1 });
  await withFiles(bed);
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 9_000 });
  const trails = (await bed.engine.keep.cacheFiles.trails()) ?? [];
  expect(sumOf(trails.map(({ after, settings }) => ({ ...after, settings })))).toEqual({
    settings: 2,
    names: 7,
    resizes: 4,
    grownKib: 4_096,
  });
});

test("a file that is used after it was chosen stays", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { root, inos, left } = await withFiles(bed);
  const { cacheFiles } = bed.engine.keep;
  const chosen = await cacheFiles.look([{ parent: root, name: "moved" as Name, ino: inos[2] }]);
  cacheFiles.used(inos[2]);
  await cacheFiles.storeUses();
  expect([chosen.length, await cacheFiles.remove(chosen), await left()]).toEqual([1, [], ["d", "moved", "new", "open", "used"]]);
});

test("a directory that a mount keeps, or a cache that cannot be read, stops no other", { timeout: 120_000 }, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const { keep, views } = bed.engine;
  const broken = await bed.makeDirectory("broken");
  await keep.directories.setCache({ root: broken, path: "/broken", ttlSec: 1, sizeBytes: 0 });
  const { root, left } = await withFiles(bed);
  const [list, during] = [views.list.bind(views), keep.leases.during.bind(keep.leases)];
  vi.spyOn(views, "list").mockImplementation((cut, parent, ...rest) =>
    parent === broken ? Promise.reject(new CfsError("UNREACHABLE", "its shard is dark")) : list(cut, parent, ...rest),
  );
  vi.spyOn(keep.leases, "during").mockImplementation((inos, work) =>
    inos[0] === root && inos.length > 1 ? Promise.reject(new CfsError("BUSY", "a mount keeps it")) : during(inos, work),
  );
  await keep.directories.setCache({ root, path: "/kv", ttlSec: 1, sizeBytes: 0 });
  await expect.poll(left, patiently).toEqual(["d", "moved"]);
});

test("changes in one cache cost no walk of another, unless their trail is lost or a file crosses over", async () => {
  await using bed = await EngineBed.start({ shardCount: 2, driveCount: 1 });
  const { keep, views } = bed.engine;
  vi.spyOn(keep.caches, "round").mockResolvedValue();
  const quiet = await bed.makeDirectory("quiet");
  await keep.directories.setCache({ root: quiet, path: "/quiet", ttlSec: 0, sizeBytes: mebi / 2 });
  const { root, inos } = await withFiles(bed);
  let nowMs = 0;
  const [clock, usage] = [{ ...systemClock(), monotonicMs: () => nowMs }, () => ({ inodes: nowMs, allocatedBytes: 0 })];
  const caches = new Caches({ views, files: keep.cacheFiles, directories: keep.directories, usage, clock });
  const lists = vi.spyOn(views, "list");
  const walked = async (): Promise<InodeNumber[]> => {
    nowMs++;
    lists.mockClear();
    await caches.round();
    return [quiet, root].filter((top) => lists.mock.calls.some(([, parent]) => parent === top));
  };
  expect(await walked()).toEqual([quiet, root]);
  const change = { caller, time: { sec: 0, nsec: 0 } };
  const parent = (await views.inode(live, inos[0]))?.home?.parent ?? rootInode;
  await bed.write({ ino: inos[0], offsetBytes: mebi, lengthBytes: 9_000 });
  await bed.run({ type: "unlink", parent, name: "new" as Name, directory: false, ...change }, 1);
  await bed.create(0, root);
  expect(await walked()).toEqual([root]);
  await bed.create(0, root);
  await keep.cacheFiles.trails();
  expect(await walked()).toEqual([quiet, root]);
  const trails = vi.spyOn(keep.cacheFiles, "trails");
  await bed.run(
    { type: "rename", parent, name: "used" as Name, newParent: quiet, newName: "used" as Name, flags: 0, whiteout: 0, ...change },
    1,
  );
  // The second shard of a transaction follows a moment later.
  await expect.poll(() => bed.engine.shards.first.state.dirent(quiet, "used" as Name)).not.toBeNull();
  expect([await walked(), caches.reports[0].evictedCount]).toEqual([[quiet, root], 1]);
  expect(trails).toHaveResolvedWith([
    expect.anything(),
    expect.objectContaining({ moves: [{ from: parent, to: quiet, kib: 1_024, hasDirectory: false }] }),
  ]);
});
