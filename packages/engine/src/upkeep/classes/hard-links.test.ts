/** Which settings a file with hard links has in a real engine, with its names in several shards. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { rulesVersionMax, rulesWithLinkTrees, shardOf } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
const soon = { timeout: 25_000, interval: 20 };

/** One file in `data`, which has three parity fragments. `scratch` has one, and the root two. */
async function start() {
  const bed = await EngineBed.start({ shardCount: 3 });
  const { shards, storage, trees, goals } = bed.engine;
  vi.spyOn(bed.work.mover, "step").mockResolvedValue();
  const [data, scratch] = ["d1", "d2"].map((name) => shards.first.state.dirent(rootInode, name as Name)!.ino);
  await storage.set(data, "/d1", { redundancy: { k: 3, m: 3 } });
  await storage.set(scratch, "/d2", { redundancy: { k: 1, m: 1 } });
  for (const root of [data, scratch]) await trees.whenCounted(root);
  const ino = await bed.create(1);
  await bed.write({ ino, offsetBytes: 0, lengthBytes: 1 << 20 });
  const { name } = shards.at(1).state.inode(ino)!.home!;
  const link = (parent: InodeNumber) => bed.run({ type: "link", ino, parent, name, ...change }, shardOf(parent, 3));
  const unlink = (parent: InodeNumber) => bed.run({ type: "unlink", parent, name, directory: false, ...change }, shardOf(parent, 3));
  /**
   * The parity of new data, which is never below the usual, that of the old, and who is charged.
   */
  const seen = async () => {
    await shards.access(1).read({ kind: "inode", ino, withInline: false });
    await goals.refresh();
    return [goals.fresh([{ ino }]).m, goals.of((await bed.segments())[0]!, [{ ino }]).parityMin, await trees.treeOf(ino)];
  };
  const beforeUpgrade = async (work: () => Promise<void>) => {
    for (const { state } of shards.list) state.setSuperblock({ ...state.superblock()!, rulesVersion: rulesWithLinkTrees - 1 });
    await work();
    for (const shard of shards.list.keys()) await bed.run({ type: "raiseRules", version: rulesVersionMax }, shard);
  };
  const whenSearched = () => expect.poll(() => shards.list.map(({ state }) => state.trees.search), soon).toEqual([null, null, null]);
  const end = async () => {
    await using _ = bed;
    expect(await bed.check()).toEqual([]);
  };
  return { bed, ino, data, scratch, link, unlink, seen, beforeUpgrade, whenSearched, [Symbol.asyncDispose]: end };
}

test("a file has the safest setting of the names that it has now", async () => {
  await using t = await start();
  const steps = [
    [t.link, t.scratch, 3, t.data],
    [t.unlink, t.scratch, 3, t.data],
    [t.link, t.scratch, 3, t.data],
    [t.unlink, t.data, 1, t.scratch],
    [t.link, t.data, 3, t.scratch],
    [t.unlink, t.scratch, 3, t.data],
  ] as const;
  for (const [step, directory, parity, tree] of steps) {
    await step(directory);
    expect(await t.seen()).toEqual([Math.max(2, parity), parity, tree]);
    expect(t.bed.engine.goals.finalOf(t.bed.engine.shards.at(1).state, t.ino).m).toBe(parity);
  }
  expect([(await t.bed.engine.trees.usageOf(t.data)).bytes, (await t.bed.engine.trees.usageOf(t.scratch)).bytes]).toEqual([1 << 20, 0]);
});

test.each(["a snapshot", "the trash"])("a name that only %s has keeps the parity of the old data", async (keeper) => {
  await using t = await start();
  const { snapshots, trash } = t.bed.engine;
  if (keeper === "a snapshot")
    await snapshots.create({ name: "s" as Name, isScheduled: false }, async () => ({ root: t.data, path: "/d1" }));
  else await trash.change(() => [{ root: t.data, path: "/d1", keepMs: 2 * Date.now() }]);
  await t.link(t.scratch);
  await t.unlink(t.data);
  expect(await t.seen()).toEqual([2, 3, t.scratch]);
});

test("a file that older rules have left in the tree of a removed link loses no parity, and returns", async () => {
  await using t = await start();
  await t.beforeUpgrade(async () => {
    await t.link(t.scratch);
    await t.unlink(t.scratch);
    expect(await t.seen()).toEqual([2, 3, t.scratch]);
  });
  expect((await t.seen())[1]).toBe(3);
  await t.whenSearched();
  expect(await t.seen()).toEqual([3, 3, t.data]);
});

test.each(["data", "scratch"] as const)("of two links from older rules, the one in %s stays", async (kept) => {
  await using t = await start();
  await t.beforeUpgrade(() => t.link(t.scratch));
  await t.whenSearched();
  expect((await t.seen()).slice(0, 2)).toEqual([3, 3]);
  await t.unlink(kept === "data" ? t.scratch : t.data);
  const atOnce = await t.seen();
  if (kept === "data") expect(atOnce.slice(0, 2)).toEqual([3, 3]);
  await t.whenSearched();
  expect(await t.seen()).toEqual(kept === "data" ? [3, 3, t.data] : [2, 1, t.scratch]);
});

test("a name beyond those that an inode lists counts too", async () => {
  await using t = await start();
  const others: InodeNumber[] = [];
  for (let index = 0; index < 40; index++) others.push(await t.bed.makeDirectory(`job${index}`, t.scratch));
  await t.link(t.scratch);
  await t.unlink(t.data);
  for (const directory of [...others, t.data]) await t.link(directory);
  for (const directory of [t.scratch, ...others]) {
    await t.unlink(directory);
    expect((await t.seen()).slice(0, 2)).toEqual([3, 3]);
  }
  await t.whenSearched();
  expect(await t.seen()).toEqual([3, 3, t.data]);
});
