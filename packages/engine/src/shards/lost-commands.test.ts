/** A command that one shard did not take is never acknowledged or rejected: it is sent again. */
import { CfsError, errnoByCode, inodeNumber, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { ClientCommand, Command } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { SessionClient } from "@cfs/session/client";
import { expect, onTestFinished, test, vi } from "vitest";
import { EngineBed } from "../testing/engine-bed.ts";

const soon = { timeout: 20_000, interval: 10 };
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const name = "new" as Name;

/** A shard does this while its log is full, or while it transfers its leadership. */
function refuseOnce(shard: Shard, type: Command["type"]): void {
  const propose = shard.propose.bind(shard);
  onTestFinished(() => expect(Reflect.get(shard, "propose"), "the refusal has happened").toBe(propose));
  shard.propose = (proposal) => {
    if (proposal.command.type !== type) return propose(proposal);
    shard.propose = propose;
    return Promise.reject(new CfsError("AGAIN", "the log is full"));
  };
}

async function mkdir(client: SessionClient, parent: InodeNumber, shard: number): Promise<ClientCommand> {
  const ino = inodeNumber((await client.takeGrant(shard)).begin, shard);
  return { type: "makeNode", parent, name, ino, kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null, ...change };
}

async function sync(client: SessionClient, ...commands: readonly ClientCommand[]): Promise<void> {
  commands.forEach((command, index) => client.submit(index + 1, command, [], null));
  client.hurry();
  await vi.waitFor(() => expect(client.durableSeq).toBe(commands.length), soon);
}

test("a later command in another shard does not acknowledge it", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const { first } = bed.engine.shards;
  const client = await bed.connect();
  const other = first.state.dirent(rootInode, "d1" as Name)?.ino ?? expect.unreachable("the bed made it");
  refuseOnce(bed.tenure(0).shard, "makeNode");
  await sync(client, await mkdir(client, rootInode, 0), await mkdir(client, other, 1));
  expect([first.state.dirent(rootInode, name)?.kind, bed.rejections]).toEqual(["directory", []]);
});

test("a transaction whose decision was not taken runs again", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const { first } = bed.engine.shards;
  const client = await bed.connect();
  refuseOnce(bed.tenure(0).shard, "decide");
  await sync(client, await mkdir(client, rootInode, 1));
  expect([first.state.dirent(rootInode, name)?.kind, bed.rejections]).toEqual(["directory", []]);
});

test("a rename into another shard is acknowledged when it is sent again", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const [{ shards }, client] = [bed.engine, await bed.connect()];
  const newParent = shards.first.state.dirent(rootInode, "d1" as Name)?.ino ?? expect.unreachable("the bed made it");
  const names = { parent: rootInode, name, newParent, newName: name };
  const commands = [await mkdir(client, rootInode, 0), { type: "rename", ...names, flags: 0, whiteout: 0, ...change }] as const;
  // An earlier epoch has carried out both, and has ended before it could answer the second.
  await sync(client, commands[0]);
  await shards.transactionsOf(0).transact({ clientId: client.clientId, seq: 2, seqCount: 1, command: commands[1] });
  client.submit(2, commands[1], [], null);
  await vi.waitFor(() => expect(client.durableSeq).toBe(2), soon);
  expect([await bed.check(), bed.rejections]).toEqual([[], []]);
});

test("a transaction ends when the leadership does, so that the engine can close", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const command = await mkdir(await bed.connect(), rootInode, 1);
  const transactions = bed.engine.shards.transactionsOf(0);
  bed.replicas.driver.steer(2, (raft) => raft.resign());
  await expect(transactions.transact({ clientId: null, seq: 0, seqCount: 0, command })).rejects.toThrow("has lost the leadership");
});

test("a session writes only to the shards that it uses", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 4 });
  const { list } = bed.engine.shards;
  const client = await bed.connect();
  const known = (): boolean[] => list.map(({ state }) => state.session(client.clientId) !== null);
  expect(known()).toEqual([true, false, false, false]);
  await sync(client, await mkdir(client, rootInode, 1), {
    type: "unlink",
    parent: rootInode,
    name: "d2" as Name,
    directory: true,
    ...change,
  });
  expect(known()).toEqual([true, true, true, false]);
  await client.close();
  await vi.waitFor(() => expect(known()).not.toContain(true), soon);
  expect(await bed.check()).toEqual([]);
});

test.each([8 << 10, 256 << 10])("a write of %i bytes that has failed is rejected again, also beside another one", async (lengthBytes) => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const [ino, client] = [await bed.create(), await bed.connect()];
  const options = { source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false, ...change } as const;
  const write = (seq: number): ClientCommand => ({ type: "write", ino, offsetBytes: seq * lengthBytes, lengthBytes, ...options });
  // An earlier epoch has logged both, and has ended before it could answer.
  const [{ first }, entry] = [bed.engine.shards, { clientId: client.clientId, seqCount: 1 }];
  await first.propose({ ...entry, seq: 1, command: { type: "refuse", errno: errnoByCode.NO_SPACE }, payload: null });
  await first.propose({ ...entry, seq: 2, command: write(2), payload: Buffer.alloc(lengthBytes, 1) });
  for (const seq of [1, 2]) client.submit(seq, write(seq), [Buffer.alloc(lengthBytes, 1)], null);
  await vi.waitFor(() => expect(client.durableSeq).toBe(2), soon);
  expect(bed.rejections).toHaveLength(1);
});
