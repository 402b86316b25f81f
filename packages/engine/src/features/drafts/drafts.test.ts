/** What the services of a real engine with two shards do with drafts. */
import { draftName, inodeNumber, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live, shardOf } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { TrashPurger } from "../trash/trash-purger.ts";

const caller = { uid: 0, gid: 0, groups: null };
const change = { caller, time: { sec: 1, nsec: 0 } };
const patiently = { timeout: 40_000, interval: 50 };
const [file, folder] = [draftName("sync", "1"), draftName("s3", "2")];

/** Commands by path. A path that ends with a slash is a directory. */
class Paths {
  readonly #bed: EngineBed;
  #count = 900;

  constructor(bed: EngineBed) {
    this.#bed = bed;
  }

  async ino(path: string): Promise<InodeNumber> {
    let at = rootInode;
    for (const name of path.split("/").filter(Boolean)) {
      at = (await this.#bed.engine.views.dirent(live, at, name as Name))?.ino ?? expect.unreachable(path);
    }
    return at;
  }

  async #place(path: string): Promise<{ parent: InodeNumber; name: Name }> {
    const names = path.split("/").filter(Boolean);
    return { parent: await this.ino(names.slice(0, -1).join("/")), name: names.at(-1) as Name };
  }

  async make(paths: readonly string[], { shard = 0, uid = 0 } = {}): Promise<void> {
    for (const path of paths) {
      const place = await this.#place(path);
      const node = { kind: path.endsWith("/") ? "directory" : "file", mode: 0o700, umask: 0, rdev: 0, target: null } as const;
      const command = { type: "makeNode", ...place, ino: inodeNumber(this.#count++, shard), ...node, ...change } as const;
      await this.#bed.run({ ...command, caller: { ...caller, uid } }, shardOf(place.parent, 2));
    }
  }

  async rename(from: string, to: string): Promise<void> {
    const [place, { parent: newParent, name: newName }] = [await this.#place(from), await this.#place(to)];
    await this.#bed.run({ type: "rename", ...place, newParent, newName, flags: 0, whiteout: 0, ...change }, shardOf(place.parent, 2));
  }

  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths) {
      const place = await this.#place(path);
      await this.#bed.run({ type: "unlink", ...place, directory: path.endsWith("/"), ...change }, shardOf(place.parent, 2));
    }
  }

  async locked(paths: readonly string[]): Promise<string[]> {
    const locks = await Promise.all(paths.map(async (path) => this.#bed.engine.keep.retention.file(await this.ino(path), null)));
    return paths.filter((_, at) => locks[at]?.untilSec !== 0);
  }
}

test("a default locks no work of cfs, and locks a draft when it has its real name", { timeout: 120_000 }, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [paths, { keep }] = [new Paths(bed), bed.engine];
  await keep.directories.setDefault({ root: rootInode, path: "/", keepSec: 3_600, afterSec: 1 });
  await paths.make([`${folder}/`, ".cfs-s3/", ".cfs-s3/uploads/", ".cfs-s3/versions/", ".cfs-sites/", ".cfs-restore-1/"]);
  await paths.make([`${folder}/d/`], { shard: 1 });
  const work = [
    file,
    `${folder}/d/f`,
    ".cfs-site-a-b",
    ".cfs-s3/uploads/1",
    ".cfs-s3/locks",
    ".cfs-s3/versions/v.marker",
    ".cfs-sites/cursor",
    ".cfs-restore-1/7",
  ];
  const real = [".cfs-s3/versions/v.file", ".cfs-draft-of-mine", "real"];
  await paths.make([...work, ...real], { shard: 1 });
  await expect.poll(() => keep.retention.sums(), patiently).toMatchObject({ waitingCount: 0 });
  expect(await paths.locked([...work, ...real])).toEqual(real);

  await paths.rename(file, "a");
  await paths.rename(folder, "b");
  await paths.rename(".cfs-site-a-b", "c");
  await paths.rename(".cfs-restore-1/7", "d");
  const finished = ["a", "b/d/f", "c", "d"];
  await expect.poll(() => paths.locked(finished), patiently).toEqual(finished);
  expect(await bed.check()).toEqual([]);
});

test("while older rules hold, a draft stays in the list of waiting files", { timeout: 120_000 }, async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [paths, { keep, shards }] = [new Paths(bed), bed.engine];
  const { state } = shards.first;
  const superblock = state.superblock() ?? expect.unreachable();
  using _ = vi.spyOn(state, "superblock").mockReturnValue({ ...superblock, rulesVersion: 6 });
  await keep.directories.setDefault({ root: rootInode, path: "/", keepSec: 3_600, afterSec: 1 });
  await paths.make([file, "real"]);
  await expect.poll(() => paths.locked([file, "real"]), patiently).toEqual(["real"]);
  await paths.rename(file, "finished");
  await expect.poll(() => paths.locked(["finished"]), patiently).toEqual(["finished"]);
});

test("the trash keeps what a draft replaces and the files of others, but no work of cfs", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [paths, { trash, shards }] = [new Paths(bed), bed.engine];
  await trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]);
  await paths.make([`${folder}/`, `${folder}/near`, ".cfs-s3/", ".cfs-s3/uploads/", ".cfs-s3/uploads/1", ".cfs-restore-1/", file]);
  await paths.remove([`${folder}/near`, ".cfs-s3/uploads/1", ".cfs-restore-1/", file]);
  expect(shards.first.state.trash.sums.entryCount).toBe(0);

  const ofAda = draftName("sync", "ada");
  await paths.make([`${folder}/d/`, `${folder}/d/far`], { shard: 1 });
  await paths.make([`${ofAda}/`], { uid: 1000 });
  await paths.make(["moved-in"], { uid: 1001 });
  await paths.make([file, "replaced", ".cfs-site-parked"]);
  await paths.rename("moved-in", `${ofAda}/moved-in`);
  await paths.rename(file, "replaced");
  await paths.remove([`${folder}/d/far`, `${ofAda}/moved-in`, ".cfs-site-parked"]);
  await trash.whenJudged();
  const kept = await Promise.all(shards.list.map(({ state }) => state.trash.list(0, null, 10)));
  expect(kept.flatMap((ids) => ids.map(({ name }) => name)).sort()).toEqual([".cfs-site-parked", "moved-in", "replaced"]);
  expect(await bed.check()).toEqual([]);
});

test("the trash keeps no work whose directories are removed before it has looked", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [paths, { trash, shards }] = [new Paths(bed), bed.engine];
  await trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]);
  await paths.make([".cfs-s3/"]);
  await paths.make([".cfs-s3/uploads/", ".cfs-s3/uploads/1"], { shard: 1 });
  const paused = vi.spyOn(TrashPurger.prototype, "round").mockResolvedValue();
  await paths.remove([".cfs-s3/uploads/1", ".cfs-s3/uploads/", ".cfs-s3/"]);
  const { entries } = await trash.answer({ action: "list", path: "", parent: 0, caller, after: null });
  expect(entries.map(({ path }) => path)).toEqual(["/.cfs-s3"]);
  paused.mockRestore();
  await trash.whenJudged();
  const kept = await Promise.all(shards.list.map(({ state }) => state.trash.list(0, null, 10)));
  expect(kept.flat().map(({ name }) => name)).toEqual([".cfs-s3"]);
});

test("the feed, snapshots and their comparison show a draft only when it is finished", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [paths, { feed, snapshots, views, diffs }] = [new Paths(bed), bed.engine];
  const since = await feed.start();
  await paths.make(["top/", `top/${file}`, `top/${folder}/`, `top/${folder}/f`, "top/real"]);
  const root = await paths.ino("top");
  const { snapshot } = await snapshots.create({ name: "s" as Name, isScheduled: false }, async () => ({ root, path: "/top" }));
  expect((await views.list(snapshot.cut, root, 0, 1)).entries.map(({ name }) => name)).toEqual(["real"]);
  expect(await views.dirent(snapshot.cut, root, file)).toBeNull();

  await bed.write({ ino: await paths.ino(`top/${file}`), offsetBytes: 0, lengthBytes: 9_000 });
  await paths.rename(`top/${file}`, "top/finished");
  await paths.make([`top/${draftName("clone", "3")}`, `top/${folder}/g`, "top/new/", `top/new/${file}`]);
  await paths.remove([`top/${folder}/f`]);
  await paths.make(["top/.cfs-s3/", "top/.cfs-s3/uploads/", "top/.cfs-s3/uploads/1"]);
  const batches = await Array.fromAsync(diffs.between(snapshot, null, new AbortController().signal));
  const changes = batches.flatMap((batch) => batch.changes.map((one) => `${one.change} ${one.path}`));
  expect(changes.sort()).toEqual(["added /.cfs-s3", "added /finished", "added /new"]);

  await feed.start();
  const { events } = await feed.watch({ caller: { ...caller, groups: [] }, path: "", since }, { waitMs: 0 });
  const created = ["/top", "/top/real", "/top/finished", "/top/new", "/top/.cfs-s3"];
  expect(events.map(({ kind, path, from }) => [kind, path, from])).toEqual(created.map((path) => ["created", path, ""]));
  expect(await bed.check()).toEqual([]);
});

test("a server refuses to give a user's file the name of a draft", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const [paths, client] = [new Paths(bed), await bed.connect()];
  await paths.make(["real", file]);
  const rename = { type: "rename", parent: rootInode, newParent: rootInode, whiteout: 0, ...change } as const;
  client.submit(1, { ...rename, name: "real" as Name, newName: folder, flags: 0 }, [], null);
  client.submit(2, { ...rename, name: file, newName: "real" as Name, flags: 2 }, [], null);
  client.submit(3, { ...rename, name: file, newName: folder, flags: 0 }, [], null);
  await expect.poll(() => bed.engine.views.dirent(live, rootInode, file), patiently).toBeNull();
  await expect.poll(() => bed.rejections.map((text) => text.includes("the name of a draft")), patiently).toEqual([true, true]);
  expect(await bed.engine.views.dirent(live, rootInode, "real" as Name)).not.toBeNull();
});
