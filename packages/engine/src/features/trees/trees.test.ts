/** Trees in a real engine: the walk, nested sums, and the end of a use. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

test("a tree counts what is there, and follows writes", async () => {
  await using bed = await EngineBed.start();
  const { trees, shards } = bed.engine;
  const files = await Promise.all(Array.from({ length: 300 }, () => bed.create()));
  await trees.make(rootInode, "/", "quota");
  await trees.whenCounted(rootInode);
  expect((await trees.usageOf(rootInode)).inodes).toBe(301);
  const { workers } = await bed.engine.workers.everywhere();
  expect(workers.find(({ name }) => name === "trees")?.walkedCount).toBe(300);
  const [ino = rootInode] = files;
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 1 << 20 });
  expect((await trees.usageOf(rootInode)).bytes).toBe(1 << 20);
  expect(await trees.treeOf(ino)).toBe(rootInode);
  expect(await trees.list()).toEqual([{ root: rootInode, outer: 0, path: "/", uses: ["quota"], isCounted: true }]);
  await trees.release(rootInode, "quota");
  for (const { state } of shards.list) expect(state.trees.chainOf(rootInode)).toEqual([]);
});

test("a tree that is made around another one includes it, in all shards", async () => {
  await using bed = await EngineBed.start({ shardCount: 3 });
  const { trees, shards } = bed.engine;
  const ino = await bed.create(1);
  await bed.create(2);
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 1 << 20 });
  const inner = shards.first.state.dirent(rootInode, "d1" as Name)?.ino ?? expect.unreachable();
  await trees.make(inner, "/d1", "tenant");
  await trees.make(rootInode, "/", "quota");
  await trees.whenCounted(rootInode);
  expect(await trees.usageOf(inner)).toEqual({ bytes: 1 << 20, inodes: 2 });
  expect(await trees.usageOf(rootInode)).toEqual({ bytes: 1 << 20, inodes: 5 });
  for (const { state } of shards.list) expect(state.trees.chainOf(inner).map(({ path }) => path)).toEqual(["/d1", "/"]);
  await expect(trees.make(ino, "/d1/f", "quota")).rejects.toMatchObject({ code: "NOT_DIRECTORY" });
});

test("the worker counts new trees, and drops one only when it has no use and no directory", async () => {
  await using bed = await EngineBed.start();
  const { trees } = bed.engine;
  for (const name of ["gone", "unused", "used"]) await trees.make(await bed.makeDirectory(name), `/${name}`, "tenant");
  const counted = async (): Promise<string[]> => (await trees.listAll()).flatMap(({ path, isCounted }) => (isCounted ? path : [])).sort();
  await expect.poll(counted).toEqual(["/gone", "/unused", "/used"]);
  for (const { root, path } of await trees.list()) if (path !== "/used") await trees.release(root, "tenant");
  const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  await bed.run({ type: "unlink", parent: rootInode, name: "gone" as Name, directory: true, ...change });
  await expect.poll(counted).toEqual(["/unused", "/used"]);
});

test("a new directory whose shard has not finished its transaction can become a tree", async () => {
  await using bed = await EngineBed.start();
  const { trees, shards } = bed.engine;
  const root = await bed.makeDirectory("new");
  const { first } = shards;
  const read = first.state.inode.bind(first.state);
  using hidden = vi.spyOn(first.state, "inode").mockImplementation((ino) => (ino === root ? null : read(ino)));
  using locked = vi.spyOn(first, "whenUnlocked").mockImplementation((ino) => {
    if (ino !== root) return null;
    for (const spy of [hidden, locked]) spy.mockRestore();
    return Promise.resolve();
  });
  await trees.make(root, "/new", "tenant");
  expect((await trees.list()).map(({ path }) => path)).toEqual(["/new"]);
});
