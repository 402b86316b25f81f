/** What is said before a command runs is never "no" when it then needs another shard. */
/* oxlint-disable vitest/no-standalone-expect -- what is expected stands in the methods that every test calls */
import { expect, test } from "vitest";
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { ClientCommand } from "../commands.ts";
import { ShardedWorld } from "../testing/sharded-world.ts";
import { clientId, root } from "../testing/world.ts";
import { mayNameDirectory, mayNeedOthers } from "./needs-others.ts";
import { homeShardOf } from "./transact.ts";
import type { Prepared } from "./transactions.ts";

const shardCount = 3;
const time = { sec: 1000, nsec: 0 };
const change = { caller: root, time };

class Tree {
  readonly world = new ShardedWorld(shardCount, [clientId], time);

  /** Whether other shards were said to be needed; the command has run then. */
  run(command: ClientCommand): boolean {
    const shard = homeShardOf(command, shardCount);
    const { state } = this.world.shards[shard] as (typeof this.world.shards)[number];
    const isSaid = mayNeedOthers(state, command, shardCount, false);
    const before = this.world.shards.map(({ index }) => index);
    expect(this.world.begin({ shard, clientId, seq: this.world.nextSeq(clientId, shard), seqCount: 1, command }).finish()).toMatchObject({
      errno: 0,
    });
    const isNeeded = this.world.shards.some(({ index }, other) => other !== shard && index > (before[other] as number));
    expect(isSaid || !isNeeded, JSON.stringify(command)).toBe(true);
    return isSaid;
  }

  make(
    parent: InodeNumber,
    name: string,
    kind: "file" | "directory",
    slot: number,
  ): { readonly ino: InodeNumber; readonly isSaid: boolean } {
    const ino = this.world.newInode(clientId, slot % shardCount, slot);
    const node = { kind, mode: 0o755, umask: 0, rdev: 0, target: null };
    return { ino, isSaid: this.run({ type: "makeNode", parent, name: name as Name, ino, ...node, ...change }) };
  }

  rename(parent: InodeNumber, name: string, newParent: InodeNumber, newName: string): boolean {
    return this.run({
      type: "rename",
      parent,
      name: name as Name,
      newParent,
      newName: newName as Name,
      flags: 0,
      whiteout: 0,
      ...change,
    });
  }

  unlink(parent: InodeNumber, name: string, directory: boolean): boolean {
    return this.run({ type: "unlink", parent, name: name as Name, directory, ...change });
  }
}

test("commands inside one shard go on without a wait, others are announced", () => {
  const tree = new Tree();
  const here = tree.make(rootInode, "here", "directory", 3);
  const there = tree.make(rootInode, "there", "directory", 1);
  expect([here.isSaid, there.isSaid]).toEqual([false, true]);
  const file = tree.make(here.ino, "file", "file", 3);
  expect(file.isSaid).toBe(false);
  expect(tree.rename(here.ino, "file", here.ino, "other")).toBe(false);
  expect(tree.rename(here.ino, "other", rootInode, "file")).toBe(false);
  expect(tree.rename(rootInode, "file", there.ino, "file")).toBe(true);
  expect(tree.rename(there.ino, "file", there.ino, "again")).toBe(true);
  expect(tree.run({ type: "link", ino: file.ino, parent: here.ino, name: "link" as Name, ...change })).toBe(false);
  expect(tree.unlink(here.ino, "link", false)).toBe(false);
  expect(tree.unlink(there.ino, "again", false)).toBe(true);
  const deep = tree.make(there.ino, "deep", "directory", 4);
  expect(deep.isSaid).toBe(false);
  // The directories above are in two shards.
  tree.make(there.ino, "moved", "directory", 4);
  expect(tree.rename(there.ino, "moved", deep.ino, "moved")).toBe(true);
  expect(tree.unlink(rootInode, "here", true)).toBe(false);
});

test("a name that is on its way is that of a file, unless a directory is on its way too", () => {
  const tree = new Tree();
  const here = tree.make(rootInode, "here", "directory", 3).ino;
  const { state } = tree.world.shardOf(here);
  const names = { name: "new" as Name, newName: "moved" as Name };
  const move = { type: "rename", parent: here, newParent: rootInode, ...names, flags: 0, whiteout: 0, ...change } as const;
  expect([false, true].map((isOnItsWay) => mayNeedOthers(state, move, shardCount, isOnItsWay))).toEqual([false, true]);
  expect(mayNameDirectory(state, { ...move, parent: rootInode, name: "here" as Name }, shardCount, false)).toBe(true);
});

test("a name that a prepared transaction may still make can lead to another shard", () => {
  const { state } = new Tree().world.shardOf(rootInode);
  const unlink = { type: "unlink", parent: rootInode, name: "coming" as Name, directory: false, ...change } as const;
  expect(mayNeedOthers(state, unlink, shardCount, false)).toBe(false);
  const prepared = { locks: [{ ino: rootInode, mode: "use" }] } as Partial<Prepared> as Prepared;
  state.setTransactions({ prepared: [prepared], decisions: [] });
  expect(mayNeedOthers(state, unlink, shardCount, false)).toBe(true);
});
