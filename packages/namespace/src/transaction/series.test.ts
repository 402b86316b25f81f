/**
 * A series over several shards takes effect whole, like its commands on one state, or not at all.
 */
import { inodeNumber, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { describe, expect, test } from "vitest";
import { checkState } from "../check/check.ts";
import type { ClientCommand } from "../commands.ts";
import type { FileKind } from "../state/records.ts";
import { OneState } from "../testing/one-state.ts";
import { ShardedWorld } from "../testing/sharded-world.ts";
import type { Work } from "../testing/sharded-world.ts";
import { clientId, root } from "../testing/world.ts";
import { mayJoinSeries } from "./series.ts";
import { homeShardOf } from "./transact.ts";

const time = { sec: 1000, nsec: 0 };
const change = { caller: root, time };
const shardCount = 3;
const names = ["a", "b", "c", "d"] as Name[];

/** /one is in shard 1, and has four files. /two is in shard 2, and has a second name of each. */
class Tree {
  readonly world = new ShardedWorld(shardCount, [clientId], time);
  readonly model = new OneState([clientId], time);
  readonly one = this.make(rootInode, "one", "directory", 1);
  readonly two = this.make(rootInode, "two", "directory", 2);
  readonly files = names.map((name) => this.make(this.one, name, "file", 1));

  constructor() {
    for (const [at, ino] of this.files.entries()) this.run(link(ino, this.two, names[at] as Name));
  }

  make(parent: InodeNumber, name: string, kind: FileKind, shard: number): InodeNumber {
    const ino = this.world.newInode(clientId, shard, shard);
    this.run(makeNode(ino, parent, name, kind));
    return ino;
  }

  run(command: ClientCommand): void {
    const shard = homeShardOf(command, shardCount);
    this.world.begin({ shard, clientId, seq: this.world.nextSeq(clientId, shard), seqCount: 1, command }).finish();
    this.model.run(command, clientId);
  }

  /** Their home is /two. */
  begin(commands: readonly ClientCommand[], firstSeq = this.nextSeq): Work {
    return this.world.beginSeries({ shard: 2, clientId, seq: firstSeq + commands.length - 1, seqCount: commands.length, commands });
  }

  get nextSeq(): number {
    return this.world.nextSeq(clientId, 2);
  }

  get entryCount(): number {
    return this.world.shards.reduce((sum, { index }) => sum + index, 0);
  }

  /** What a check finds, and the records that differ from those of the model. */
  async differences(): Promise<readonly string[]> {
    const [own, expected] = [await this.world.records(), await this.model.records()];
    const problems = await checkState(this.world.shards.map(({ kv }) => kv));
    return [
      ...problems.map(({ message }) => message),
      ...[...own.keys(), ...expected.keys()].filter((key) => own.get(key) !== expected.get(key)),
    ];
  }
}

function makeNode(ino: InodeNumber, parent: InodeNumber, name: string, kind: FileKind = "directory"): ClientCommand {
  return { type: "makeNode", parent, name: name as Name, ino, kind, mode: 0o755, umask: 0, rdev: 0, target: null, ...change };
}

function link(ino: InodeNumber, parent: InodeNumber, name: string): ClientCommand {
  return { type: "link", ino, parent, name: name as Name, ...change };
}

function unlink(parent: InodeNumber, name: string): ClientCommand {
  return { type: "unlink", parent, name: name as Name, directory: false, ...change };
}

function rename(parent: InodeNumber, name: string, newParent: InodeNumber, newName: string, whiteout: InodeNumber | 0 = 0): ClientCommand {
  return { type: "rename", parent, name: name as Name, newParent, newName: newName as Name, flags: 0, whiteout, ...change };
}

const cases: Record<string, (tree: Tree) => ClientCommand[]> = {
  links: ({ files, two }) => [...files, ...files].map((ino, at) => link(ino, two, `link${at}`)),
  "new directories in all shards": ({ world, two }) =>
    [0, 1, 2, 1, 0].map((shard, at) => makeNode(world.newInode(clientId, shard, shard), two, `new${at}`)),
  "removals of directories": (tree) =>
    [0, 1, 1].map((shard, at) => {
      tree.make(tree.two, `old${at}`, "directory", shard);
      return { type: "unlink", parent: tree.two, name: `old${at}` as Name, directory: true, ...change };
    }),
  "unlinks, also of last names": (tree) => {
    for (const name of names.slice(2)) tree.run(unlink(tree.one, name));
    return names.map((name) => unlink(tree.two, name));
  },
  "renames that depend on each other": ({ one, two }) => [
    rename(two, "a", two, "x"),
    rename(two, "x", two, "b"),
    rename(two, "b", one, "b"),
    rename(two, "c", rootInode, "c"),
  ],
};

describe.for(Object.entries(cases))("%s", ([, commandsOf]) => {
  test("have the effect of single commands, and share their entries", async () => {
    const tree = new Tree();
    const commands = commandsOf(tree);
    const { entryCount, nextSeq } = tree;
    expect(tree.begin(commands).finish()).toEqual({ errno: 0 });
    for (const command of commands) expect(tree.model.run(command, clientId)).toBe(0);
    expect(await tree.differences()).toEqual([]);
    expect(tree.nextSeq).toBe(nextSeq + commands.length);
    expect(tree.entryCount - entryCount).toBeLessThanOrEqual(2 * shardCount);
  });

  test("are all done or all undone when the servers die at any step", async () => {
    const ends = new Set<boolean>();
    for (let stepCount = 0, isLast = false; !isLast; stepCount++) {
      const tree = new Tree();
      const commands = commandsOf(tree);
      const { nextSeq, world } = tree;
      const work = tree.begin(commands);
      for (let step = 0; step < stepCount && !work.isDone; step++) work.step(0);
      isLast = work.isDone;
      for (const shard of world.shards.keys()) world.restart(shard);
      for (const shard of world.shards.keys()) world.beginSettling(shard).finish();
      const isDone = tree.nextSeq > nextSeq;
      for (const command of isDone ? commands : []) tree.model.run(command, clientId);
      expect(await tree.differences(), `after ${stepCount} steps`).toEqual([]);
      ends.add(isDone);
    }
    expect([...ends]).toEqual([false, true]);
  });
});

test("a series with a command that fails changes nothing, and uses no number", async () => {
  const tree = new Tree();
  const { nextSeq } = tree;
  expect(tree.begin(["a", "b", "a", "c"].map((name) => unlink(tree.two, name))).finish()).toBeNull();
  expect([await tree.differences(), tree.nextSeq]).toEqual([[], nextSeq]);
});

test("the same holds when another client is faster, at any step before the first lock", async () => {
  for (let stepCount = 0; ; stepCount++) {
    const tree = new Tree();
    const work = tree.begin(names.map((name) => rename(tree.two, name, tree.one, `new ${name}`)));
    for (let step = 0; step < stepCount; step++) work.step(0);
    if (tree.world.shards[1]?.state.transactions().prepared.length === 1) break;
    tree.make(tree.one, "new c", "directory", 1);
    expect([work.finish(), await tree.differences()], `after ${stepCount} steps`).toEqual([null, []]);
  }
});

test("a series whose numbers are used is left to single commands, which know their outcomes", async () => {
  const tree = new Tree();
  expect(tree.begin([unlink(tree.two, "a"), unlink(tree.two, "b")], tree.nextSeq - 2).finish()).toBeNull();
  expect(await tree.differences()).toEqual([]);
});

test("records that would not fit into an entry form no series", () => {
  const tree = new Tree();
  const files = Array.from({ length: 8 }, (_, at) => tree.make(tree.one, `large${at}`, "file", 1));
  const xattr = { type: "setXattr", value: new Uint8Array(), flags: 0, killSetGid: false, ...change } as const;
  for (const ino of files) for (let at = 0; at < 200; at++) tree.run({ ...xattr, ino, name: `user.${at}`.padEnd(255, "x") });
  const links = files.map((ino) => link(ino, tree.two, `link${ino}`));
  expect(tree.begin(links).finish()).toBeNull();
  expect(tree.begin(links.slice(4)).finish()).toEqual({ errno: 0 });
});

test("new directories form no series if a number is repeated, in use, or not granted", async () => {
  const tree = new Tree();
  const ino = tree.world.newInode(clientId, 1, 1);
  for (const other of [ino, tree.one, inodeNumber(2 ** 30, 1)])
    expect(tree.begin([makeNode(ino, tree.two, "x"), makeNode(other, tree.two, "y")]).finish()).toBeNull();
  expect(await tree.differences()).toEqual([]);
});

test("new inodes join only as directories of one parent", () => {
  const [one, other] = [inodeNumber(5, 1), inodeNumber(6, 1)];
  const next = [makeNode(other, rootInode, "b"), makeNode(other, one, "b"), makeNode(other, rootInode, "b", "file")];
  expect(next.map((command) => mayJoinSeries(makeNode(one, rootInode, "a"), command))).toEqual([true, false, false]);
});

test("only commands of one type join, and no rename that makes an inode", () => {
  const [plain, withWhiteout] = [rename(rootInode, "a", rootInode, "b"), rename(rootInode, "a", rootInode, "b", rootInode)];
  expect([plain, withWhiteout, unlink(rootInode, "a")].map((next) => mayJoinSeries(plain, next))).toEqual([true, false, false]);
});
