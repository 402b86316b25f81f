/**
 * Several shards on one node: how many there are, commands that need more than one, also after a
 * restart in the middle, and what a check sees of them.
 */
import { inodeNumber, rootInode, silentLogger, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { checkState, encodeCommand, MemoryKv } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import { FileGroupLog, noUpdate } from "@cfs/replication";
import { MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { openAllShards } from "../testing/lone-shards.ts";
import { Replicas, shardCountOf } from "./replicas.ts";
import type { Shards } from "./shards.ts";
import { closeAll } from "./transaction-gate.ts";

const clientId = "a".repeat(32) as ClientId;
const time = { sec: 1, nsec: 0 };
const caller = { uid: 0, gid: 0, groups: null };
const shardCount = 3;

const parts = { clock: systemClock(), random: seededRandom(2), logger: silentLogger };

class Node {
  readonly io = new MemoryIo({ random: seededRandom(1) }, { poolBytes: 64 << 20 });
  readonly kv = new MemoryKv();

  /** Makes some of the groups only. */
  async groups(...groups: readonly number[]): Promise<void> {
    await this.io.makeDirectory("/drive");
    const log = await this.#openLog();
    const configuration = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    for (const group of groups)
      await log.append([{ ...noUpdate, group, snapshot: { how: "installed", meta: { index: 0, term: 0, configuration } } }]);
    await log.close();
  }

  #openLog(): Promise<FileGroupLog> {
    return FileGroupLog.open(
      { io: this.io, crc32c, ...parts },
      { drives: [{ driveId: "d".repeat(32), path: "/drive" }], clusterId: "c0".repeat(16), nodeId: "1".repeat(32), fileBytes: 4 << 20 },
    );
  }

  async open(): Promise<{ readonly shards: Shards; readonly close: () => Promise<void> }> {
    await this.io.makeDirectory("/drive");
    const log = await this.#openLog();
    const caches = { inodes: 10, dirents: 10 };
    const replicas = await Replicas.open({ log, kv: this.kv, ...parts }, { shardCount, caches, compactBytes: 1 << 20 }, (reason) => {
      throw reason;
    });
    const shards = await openAllShards({ replicas, ...parts });
    const close = async (): Promise<void> => {
      await shards.close();
      await shards.tenures.close();
      await replicas.close();
      await log.close();
    };
    return { shards, close };
  }
}

async function format({ list }: Shards): Promise<number> {
  for (const [shard, one] of list.entries()) {
    await one.commit({ type: "format", clusterId: "c", shard, shardCount, drives: [], uid: 0, gid: 0, time }, "format");
    await one.commit({ type: "openSession", clientId }, "open");
  }
  const outcome = await list[1]?.commit({ type: "grantInodes", clientId, count: 100_000 }, "grant");
  return outcome?.granted?.begin ?? 0;
}

function makeDirectory(ino: InodeNumber): Command & { readonly type: "makeNode" } {
  const node = { kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null } as const;
  return { type: "makeNode", parent: rootInode, name: `d${ino}` as Name, ino, ...node, caller, time };
}

async function problemsOf(shards: Shards): Promise<readonly string[]> {
  await shards.gate.quiet();
  const snapshots = await shards.gate.snapshots();
  shards.gate.open();
  const problems = await checkState(snapshots);
  await closeAll(snapshots);
  return problems.map(({ message }) => message);
}

test("the number of shards is fixed when the first of them is made", () => {
  const logWith = (...groups: number[]): Parameters<typeof shardCountOf>[0] => ({
    groups: new Map(groups.map((group) => [group, null as never])),
  });
  expect([shardCountOf(logWith(), null), shardCountOf(logWith(), 7)]).toEqual([256, 7]);
  expect([shardCountOf(logWith(1, 2, 3), null), shardCountOf(logWith(1, 2, 3), 3)]).toEqual([3, 3]);
  // The last one is made first, and then the server stopped.
  expect(shardCountOf(logWith(3), null)).toBe(3);
  expect(() => shardCountOf(logWith(1), 3)).toThrow("this file system has 1 shard, not 3");
});

test("a start that was stopped while it made the shards is ended by the next one", async () => {
  const node = new Node();
  await node.groups(shardCount, shardCount - 1);
  const { shards, close } = await node.open();
  await format(shards);
  expect([shards.list.length, await problemsOf(shards)]).toEqual([shardCount, []]);
  await close();
});

test("a check sees no transaction in its middle, and holds none up for long", async () => {
  const node = new Node();
  const { shards, close } = await node.open();
  const count = await format(shards);
  let isEnd = false;
  let made = 0;
  const making = (async () => {
    for (; !isEnd; made++) await shards.commit(0, makeDirectory(inodeNumber(count + made, 1)), "no directory");
  })();
  for (let round = 0; round < 10; round++) {
    const before = made;
    expect(await problemsOf(shards)).toEqual([]);
    await expect.poll(() => made).toBeGreaterThan(before);
  }
  isEnd = true;
  await making;
  await close();
});

test("a directory of another shard is there after a restart, and what a crash left behind is ended", async () => {
  const node = new Node();
  const first = await node.open();
  const count = await format(first.shards);
  const made = inodeNumber(count, 1);
  const home = first.shards.transactionsOf(0);
  expect(await home?.transact({ clientId, seq: 1, seqCount: 1, command: makeDirectory(made) })).toMatchObject({ outcome: { errno: 0 } });
  await expect.poll(() => problemsOf(first.shards)).toEqual([]);
  // As a process leaves it that ends before it decides.
  const command = makeDirectory(inodeNumber(count + 1, 1));
  const reads = [await home?.read({ kind: "inode", ino: rootInode, withInline: false })].filter((copy) => copy !== undefined);
  const dirent = { kind: "dirent", parent: rootInode, name: command.name as Name, dirent: null } as const;
  const crossing = { id: { shard: 0, term: 1, number: 99 }, clientId, commands: encodeCommand(command), reads: [...reads, dirent] };
  expect(await first.shards.transactionsOf(1).run({ type: "prepare", crossing })).toMatchObject({ errno: 0 });
  expect(first.shards.list[1]?.state.transactions().prepared).toHaveLength(1);
  await first.close();

  const second = await node.open();
  expect(second.shards.list[1]?.state.transactions().prepared).toEqual([]);
  expect(second.shards.list[1]?.state.inode(made)).toMatchObject({ kind: "directory", parent: rootInode });
  expect(second.shards.list[0]?.state.inode(rootInode)).toMatchObject({ entryCount: 1, nlink: 3 });
  expect(await problemsOf(second.shards)).toEqual([]);
  await second.close();
});

test("commands wait while the store of the state is behind", async () => {
  const node = new Node();
  const { shards, close } = await node.open();
  expect(shards.first.whenRoom(0)).toBeNull();
  const caughtUp = Promise.withResolvers<void>();
  Object.assign(node.kv, { whenRoom: () => caughtUp.promise });
  const waiting = shards.first.whenRoom(0);
  expect(waiting).not.toBeNull();
  caughtUp.resolve();
  await waiting;
  await close();
});
