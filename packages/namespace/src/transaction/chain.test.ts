/** A chain equals its commands on one state, wherever it ends and whoever finishes it. */
import { errnoByCode, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test } from "vitest";
import { checkState } from "../check/check.ts";
import type { ClientCommand, Command, Decide, MakeNode, Rename } from "../commands.ts";
import { decodeCommand, encodeCommand } from "../format/command-format.ts";
import type { FileKind } from "../state/records.ts";
import type { Outcome } from "../state/state.ts";
import { OneState } from "../testing/one-state.ts";
import { ShardedWorld, Work } from "../testing/sharded-world.ts";
import { clientId, root } from "../testing/world.ts";
import { planChain } from "./chain-plan.ts";
import { copyRecord, ownerOf } from "./record-copy.ts";
import { homeShardOf, prepareChain } from "./transact.ts";
import { isRecordLocked } from "./transactions.ts";

const time = { sec: 1000, nsec: 0 };
const change = { caller: root, time };
const [shardCount, home] = [3, 1];

function rename(parent: InodeNumber, name: string, newParent: InodeNumber, newName: string): Rename {
  return { type: "rename", parent, name: name as Name, newParent, newName: newName as Name, flags: 0, whiteout: 0, ...change };
}

/** /drafts is in the home shard, and /store in another one. */
class Tree {
  readonly world = new ShardedWorld(shardCount, [clientId], time);
  readonly model = new OneState([clientId], time);
  readonly drafts = this.run(this.node(rootInode, "drafts", "directory", home)).ino;
  readonly store = this.run(this.node(rootInode, "store", "directory", 2)).ino;

  node(parent: InodeNumber, name: string, kind: FileKind, shard: number): MakeNode {
    const ino = this.world.newInode(clientId, shard, shard);
    return { type: "makeNode", parent, name: name as Name, ino, kind, mode: 0o755, umask: 0, rdev: 0, target: null, ...change };
  }

  run<Kind extends ClientCommand>(command: Kind): Kind {
    const shard = homeShardOf(command, shardCount);
    this.world.begin({ shard, clientId, seq: this.world.nextSeq(clientId, shard), seqCount: 1, command }).finish();
    this.model.run(command, clientId);
    return command;
  }

  /** Each builds on the one before, in all three shards. */
  mixed(): ClientCommand[] {
    const { drafts, store } = this;
    const [first, second] = [this.node(drafts, "new", "file", home), this.node(drafts, "new", "file", home)];
    const folder = this.node(drafts, "folder", "directory", 2);
    return [
      ...[first, rename(drafts, "new", store, "a"), second, rename(drafts, "new", store, "a")],
      { type: "link", ino: second.ino, parent: rootInode, name: "b" as Name, ...change },
      ...[folder, rename(store, "a", folder.ino, "c"), rename(drafts, "folder", store, "a"), rename(rootInode, "b", folder.ino, "d")],
    ];
  }

  /** What the home shard is to log for the first commands. */
  plan(commands: readonly ClientCommand[]): Command[] {
    const request = { shard: home, shardCount, clientId, commands, countMax: 100 };
    let number = 100;
    return planChain(request, (wanted) => copyRecord(this.world.shardOf(ownerOf(wanted)).state, wanted)).steps.map((step, at) => {
      if (step === null) return commands[at]!;
      const crossing = { id: { shard: home, term: 1, number: ++number }, clientId, commands: step.commands, reads: step.reads };
      return { type: "decide", crossing, participants: step.participants, ...(number > 101 && { isChained: true }) };
    });
  }

  prepare(planned: readonly Command[]): unknown {
    return new Work(this.world, home, prepareChain(decidesOf(planned)), () => undefined).finish();
  }

  log(shard: number, command: Command): Outcome {
    const sender =
      shard === home ? { clientId, seq: this.world.nextSeq(clientId, home), seqCount: 1 } : { clientId: null, seq: 0, seqCount: 0 };
    return this.world.answer({ kind: "propose", shard, entry: { ...sender, command } }) as Outcome;
  }
}

async function expectModel({ world, model }: Tree): Promise<void> {
  for (const shard of world.shards.keys()) world.beginSettling(shard).finish();
  expect(await world.records()).toEqual(await model.records());
  expect(await checkState(world.shards.map(({ kv }) => kv))).toEqual([]);
}

const decidesOf = (planned: readonly Command[]): Decide[] => planned.filter((one) => one.type === "decide");

test.each([0, 1, 2, 3, 4, 5, 6, 7, 8, 9])("all shards restart after %i commands, and hear of the last decision first", async (count) => {
  const tree = new Tree();
  const commands = tree.mixed();
  const planned = tree.plan(commands);
  expect([planned.length, tree.prepare(planned)]).toEqual([9, 7]);
  for (const command of planned.slice(0, count)) expect(tree.log(home, command).errno).toBe(0);
  for (const command of commands.slice(0, count)) tree.model.run(command, clientId);
  for (const shard of tree.world.shards.keys()) tree.world.restart(shard);
  for (const { crossing, participants } of decidesOf(planned.slice(0, count)).reverse())
    for (const shard of participants) tree.log(shard, { type: "finish", id: crossing.id, isCommitted: true });
  await expectModel(tree);
});

test("no decision counts behind a gap", async () => {
  const tree = new Tree();
  tree.run(tree.node(tree.store, "a", "file", 2));
  const planned = tree.plan([rename(tree.store, "a", tree.store, "b"), rename(tree.store, "b", tree.store, "c")]);
  expect(tree.prepare(planned)).toBe(2);
  tree.log(home, { type: "refuse", errno: errnoByCode.QUOTA });
  expect(tree.log(home, planned[1]!).postponed).toBe("changed");
  await expectModel(tree);
});

test("it ends before the first shard whose records have changed since the plan", async () => {
  const tree = new Tree();
  const planned = tree.plan(tree.mixed());
  tree.run(tree.node(rootInode, "b", "file", 0));
  expect(tree.prepare(planned)).toBe(2);
  await expectModel(tree);
});

test("it uses no new number twice", () => {
  const tree = new Tree();
  const node = tree.node(tree.drafts, "a", "file", 2);
  expect(tree.prepare(tree.plan([node, { ...node, name: "b" as Name }]))).toBe(0);
});

test("it does not rely on a file that has lost its last name", () => {
  const tree = new Tree();
  const { ino, parent, name } = tree.run(tree.node(tree.drafts, "a", "file", 2));
  const entry = { parent, name, ...change };
  expect(
    tree.plan([
      { type: "unlink", directory: false, ...entry },
      { type: "link", ino, ...entry },
    ]),
  ).toHaveLength(1);
});

test("only a change of a name can choose its home", () => {
  const command = { ...rename(rootInode, "a", rootInode, "b"), via: 2 };
  const bytes = encodeCommand(command);
  expect([decodeCommand(bytes), homeShardOf(command, shardCount)]).toEqual([command, 2]);
  for (const rest of [bytes, encodeCommand({ type: "reap", ino: rootInode })])
    expect(() => decodeCommand(Buffer.concat([bytes.subarray(0, 3), rest]))).toThrow("names a home shard");
});

test("in a shared directory it locks only its names, also after a restart", () => {
  const tree = new Tree();
  const { drafts, store, world } = tree;
  tree.run(tree.node(drafts, "new", "file", home));
  expect(tree.prepare(tree.plan([{ ...rename(drafts, "new", store, "a"), isConcurrent: true }]))).toBe(1);
  world.restart(2);
  const create = (name: string): Command => ({ ...tree.node(store, name, "file", 2), isConcurrent: true });
  const others: Command[] = [
    create("b"),
    create("a"),
    tree.node(store, "c", "file", 2),
    { type: "setFlags", ino: store, flags: 0, ...change },
  ];
  expect(others.map((command) => tree.log(2, command).postponed)).toEqual([undefined, "locked", "locked", "locked"]);
  const book = world.shardOf(store).state.transactions();
  expect(["a", "b"].map((name) => isRecordLocked(book, { kind: "dirent", parent: store, name: name as Name }))).toEqual([true, false]);
});
