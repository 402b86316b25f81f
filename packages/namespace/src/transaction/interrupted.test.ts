/** A transaction over three shards that ends at any step is done everywhere or nowhere. */
import { rootInode } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { describe, expect, test } from "vitest";
import { checkState } from "../check/check.ts";
import type { ClientCommand } from "../commands.ts";
import type { FileKind } from "../state/records.ts";
import { runShardedChaos } from "../testing/sharded-chaos.ts";
import { ShardedWorld } from "../testing/sharded-world.ts";
import type { ShardedBugs, Work } from "../testing/sharded-world.ts";
import { clientId, root } from "../testing/world.ts";
import { homeShardOf } from "./transact.ts";

const otherId = "f".repeat(32) as ClientId;
const time = { sec: 1000, nsec: 0 };
const change = { caller: root, time };
const shardCount = 3;

/**
 * Directories in different shards:
 *
 *     /           0      /one/file  /one/deep/end     a file and an empty directory
 *     /one        1      /two/file  /two/deep         of shards 1 and 2
 *     /two        2
 */
class Tree {
  readonly world: ShardedWorld;
  readonly one: InodeNumber;
  readonly two: InodeNumber;
  readonly deepOne: InodeNumber;
  readonly deepTwo: InodeNumber;
  readonly file: InodeNumber;

  constructor(bugs: ShardedBugs = {}) {
    this.world = new ShardedWorld(shardCount, [clientId, otherId], time, { bugs });
    this.one = this.make(rootInode, "one", "directory", 1);
    this.two = this.make(rootInode, "two", "directory", 2);
    this.deepOne = this.make(this.one, "deep", "directory", 2);
    this.deepTwo = this.make(this.two, "deep", "directory", 0);
    this.make(this.deepOne, "end", "directory", 0);
    this.file = this.make(this.one, "file", "file", 1);
    this.make(this.two, "file", "file", 2);
  }

  begin(command: ClientCommand, client = clientId): Work {
    const shard = homeShardOf(command, shardCount);
    return this.world.begin({ shard, clientId: client, seq: this.world.nextSeq(client, shard), seqCount: 1, command });
  }

  make(parent: InodeNumber, name: string, kind: FileKind, shard: number): InodeNumber {
    const { command, ino } = this.node(parent, name, kind, shard);
    this.begin(command).finish();
    return ino;
  }

  node(parent: InodeNumber, name: string, kind: FileKind, shard: number): { readonly command: ClientCommand; readonly ino: InodeNumber } {
    const ino = this.world.newInode(clientId, shard, kind === "directory" ? shard + shardCount * 7 : parent);
    const made = { kind, mode: 0o755, umask: 0, rdev: 0, target: null };
    return { ino, command: { type: "makeNode", parent, name: name as Name, ino, ...made, ...change } };
  }

  rename(parent: InodeNumber, name: string, newParent: InodeNumber, newName: string, flags = 0): ClientCommand {
    return { type: "rename", parent, name: name as Name, newParent, newName: newName as Name, flags, whiteout: 0, ...change };
  }

  /** Every shard ends what is left, as often as it takes. */
  settle(): void {
    for (let round = 0; round < 3; round++) for (const shard of this.world.shards.keys()) this.world.beginSettling(shard).finish();
  }

  async check(): Promise<readonly string[]> {
    await this.world.records();
    return (await checkState(this.world.shards.map(({ kv }) => kv))).map(({ what, id, message }) => `${what} ${id}: ${message}`);
  }
}

const commands: Readonly<Record<string, (tree: Tree) => ClientCommand>> = {
  "mkdir in another shard": (tree) => tree.node(tree.one, "new", "directory", 0).command,
  "rmdir of a directory in another shard": ({ deepOne }) => ({
    type: "unlink",
    parent: deepOne,
    name: "end" as Name,
    directory: true,
    ...change,
  }),
  "link to a file of another shard": ({ file, two }) => ({ type: "link", ino: file, parent: two, name: "linked" as Name, ...change }),
  "rename of a file that replaces another": (tree) => tree.rename(tree.one, "file", tree.two, "file"),
  "exchange of a file and a directory": (tree) => tree.rename(tree.one, "file", tree.two, "deep", 2),
  "rename of a directory with names in it": (tree) => tree.rename(tree.one, "deep", tree.deepTwo, "moved"),
};

type Trouble = (tree: Tree, step: number) => void;

const troubles: Readonly<Record<string, Trouble>> = {
  "the process of one shard after the other ends": ({ world }, step) => world.restart(step % shardCount),
  "all processes end": ({ world }) => {
    for (const shard of world.shards.keys()) world.restart(shard);
  },
  "the deciding shard gets another leader": ({ world }) => {
    for (const shard of world.shards.keys()) world.newTerm(shard);
  },
};

describe.each(Object.entries(commands))("%s", (_command, draw) => {
  test.each(Object.entries(troubles))("is done or undone everywhere when %s at any step", async (_trouble, disturb) => {
    const whole = new Tree();
    const before = await whole.world.records();
    expect(whole.begin(draw(whole)).finish()).toMatchObject({ errno: 0 });
    const after = await whole.world.records();
    expect(after).not.toEqual(before);
    const ends = new Set<string>();
    for (let steps = 0, isOver = false; !isOver; steps++) {
      const tree = new Tree();
      const work = tree.begin(draw(tree));
      for (let step = 0; step < steps && !work.isDone; step++) work.step(0);
      isOver = work.isDone;
      disturb(tree, steps);
      for (const { inWork } of tree.world.shards) inWork.clear();
      tree.settle();
      expect(await tree.check(), `after ${steps} steps`).toEqual([]);
      const now = await tree.world.records();
      const isDone = tree.world.committed.length === whole.world.committed.length;
      expect(now, `after ${steps} steps`).toEqual(isDone ? after : before);
      ends.add(isDone ? "done" : "undone");
    }
    expect(ends.size).toBe(2);
  });
});

/**
 * The work goes on after another leader was there for a moment, and everybody else has asked what
 * became of it.
 */
async function deposed(steps: number, bugs: ShardedBugs): Promise<readonly string[]> {
  const tree = new Tree(bugs);
  const work = tree.begin(tree.rename(tree.one, "file", tree.two, "file"));
  for (let step = 0; step < steps && !work.isDone; step++) work.step(0);
  tree.world.newTerm(1);
  for (const shard of [0, 2]) tree.world.beginSettling(shard).finish();
  expect(work.finish()).toMatchObject({ errno: 0 });
  tree.settle();
  return tree.check();
}

/** Two directories that each go below the other one: if both did, they would leave the tree. */
async function crossed(seed: number, bugs: ShardedBugs): Promise<readonly string[]> {
  const tree = new Tree(bugs);
  const works = [
    tree.begin(tree.rename(rootInode, "one", tree.deepTwo, "x")),
    tree.begin(tree.rename(rootInode, "two", tree.deepOne, "y"), otherId),
  ];
  for (let step = 0, draw = seed; works.some(({ isDone }) => !isDone); step++) {
    if (step > 10_000) return ["the renames hinder each other for ever"];
    draw = (Math.imul(draw, 1_664_525) + 1_013_904_223) >>> 0;
    const work = works[(draw >>> 8) % works.length] as Work;
    if (!work.isDone) work.step(draw >>> 16);
  }
  tree.settle();
  return tree.check();
}

async function chaos(seed: number, bugs: ShardedBugs): Promise<readonly string[]> {
  const found = await runShardedChaos(seed, { commandCount: 60, troubles: seed % 2 === 0 ? 10 : 40, bugs });
  return found === null ? [] : [found];
}

const stories = { deposed, crossed, chaos };
const seeds = { deposed: 30, crossed: 100, chaos: 40 };

async function firstProblem(story: keyof typeof stories, bugs: ShardedBugs): Promise<string | null> {
  for (let seed = 1; seed <= seeds[story]; seed++) {
    const [problem] = await stories[story](seed, bugs);
    if (problem !== undefined) return `seed ${seed}: ${problem}`;
  }
  return null;
}

test("a leader that comes back goes on with what it had begun, and nothing is done by halves", async () => {
  expect(await firstProblem("deposed", {})).toBeNull();
});

test("two directories that go below each other at the same time stay in the tree", async () => {
  expect(await firstProblem("crossed", {})).toBeNull();
});

test("many clients, processes that end and leaders that change: the tree is what the commands give one by one", async () => {
  expect(await firstProblem("chaos", {})).toBeNull();
});

describe("a planted bug is found", () => {
  test.each([
    ["losesLocks", "chaos"],
    ["losesFinish", "chaos"],
    ["ignoresTerm", "deposed"],
    ["forgetsPlaces", "crossed"],
  ] as const)("%s", async (bug, story) => {
    expect(await firstProblem(story, { [bug]: true })).not.toBeNull();
  });
});
