/**
 * The check looks at all shards together: names and inodes of different ones must fit, and
 * transactions be over.
 */
import { inodeNumber, rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test, vi } from "vitest";
import type { ClientCommand } from "../commands.ts";
import { direntKey, inodeKey } from "../format/keys.ts";
import { decodeInode, encodeInode } from "../format/record-format.ts";
import { nameHash } from "../names/cookie.ts";
import { nameOfLost } from "../operations/mend.ts";
import { ShardedWorld } from "../testing/sharded-world.ts";
import { clientId, root } from "../testing/world.ts";
import { checkShards, checkState } from "./check.ts";
import { checkedShard, earlierShard } from "./checked-shard.ts";

const time = { sec: 1000, nsec: 0 };

async function problemsOf(world: ShardedWorld): Promise<readonly string[]> {
  for (const { kv, state } of world.shards) kv.write(state.encodeDirty());
  return (await checkState(world.shards.map(({ kv }) => kv))).map(({ shard, what, id, message }) => `${shard} ${what} ${id}: ${message}`);
}

/** A directory of shard 1 in the root directory of shard 0. */
function makeDirectory(world: ShardedWorld): ClientCommand & { readonly type: "makeNode" } {
  const ino = world.newInode(clientId, 1, 1);
  const node = { kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null } as const;
  return { type: "makeNode", parent: rootInode, name: "d" as Name, ino, ...node, caller: root, time };
}

test("a name whose inode is missing in another shard, and an inode whose name is missing, are found", async () => {
  const world = new ShardedWorld(2, [clientId], time);
  const command = makeDirectory(world);
  world.begin({ shard: 0, clientId, seq: 1, seqCount: 1, command }).finish();
  expect(await problemsOf(world)).toEqual([]);
  const [, other] = world.shards;
  const key = inodeKey(command.ino);
  const inode = decodeInode(other?.kv.get(key) ?? new Uint8Array());
  const lost = inodeNumber(world.shards[1]?.counts.get(clientId) ?? 0, 1);
  other?.kv.write([
    { key, value: null },
    { key: inodeKey(lost), value: encodeInode({ ...inode, ino: lost }) },
  ]);
  expect(await problemsOf(world)).toEqual([
    expect.stringMatching(/^1 inode \d+: a directory has 0 names and should have 1$/),
    expect.stringMatching(/^0 directory 65536: the entry "d" leads to inode \d+, which does not exist$/),
  ]);
});

test("a transaction that nobody has finished is found in both shards", async () => {
  const world = new ShardedWorld(2, [clientId], time);
  const work = world.begin({ shard: 0, clientId, seq: 1, seqCount: 1, command: makeDirectory(world) });
  while (world.committed.length === 0) work.step(0);
  expect(await problemsOf(world)).toEqual(
    expect.arrayContaining([
      expect.stringMatching(/^0 transaction 0\/1\/1: was decided, and shards 1 may not have finished it$/),
      expect.stringMatching(/^1 transaction 0\/1\/1: is prepared and was not finished; it locks 1 inodes$/),
    ]),
  );
  work.finish();
  expect(await problemsOf(world)).toEqual([]);
});

test("shards of different file systems, or in the wrong order, are not counted together", async () => {
  const world = new ShardedWorld(3, [clientId], time);
  await problemsOf(world);
  const [first, second, third] = world.shards.map(({ kv }) => kv);
  expect(await checkState([first, third, second].filter((kv) => kv !== undefined))).toMatchObject([
    { shard: 1, what: "superblock", message: "shard 1 of 3 says that it is shard 2 of 3" },
    { shard: 2, what: "superblock" },
  ]);
});

test("a lost inode gets a name in the root directory of another shard again", async () => {
  const world = new ShardedWorld(2, [clientId], time);
  const command = makeDirectory(world);
  world.begin({ shard: 0, clientId, seq: 1, seqCount: 1, command }).finish();
  await problemsOf(world);
  const [first] = world.shards;
  first?.kv.write([{ key: direntKey(rootInode, nameHash(command.name as Name), command.name as Name), value: null }]);
  for (const shard of world.shards.keys()) world.restart(shard);
  const problems = await checkState(world.shards.map(({ kv }) => kv));
  expect(problems.length).toBeGreaterThan(0);
  for (const { shard, mends } of problems)
    for (const mend of mends)
      if (mend.kind !== "reap")
        expect(
          world.begin({ shard, clientId: null, seq: 0, seqCount: 0, command: { type: "mend", items: [mend] } }).finish(),
        ).toMatchObject({
          errno: 0,
        });
  expect(await problemsOf(world)).toEqual([]);
  expect(first?.state.dirent(rootInode, nameOfLost(command.ino))).toEqual({ ino: command.ino, kind: "directory" });
});

test("no name travels while all agree, and a shard of 0.3.0 is read by the caller", async () => {
  const world = new ShardedWorld(3, [clientId], time);
  const command = makeDirectory(world);
  world.begin({ shard: 0, clientId, seq: 1, seqCount: 1, command }).finish();
  await problemsOf(world);
  const stores = world.shards.map(({ kv }) => kv);
  const parts = stores.map((kv, shard) => ({ kv, shard, shards: () => stores }));
  const [linkCells, scanSuspects] = [vi.fn<() => never>(), vi.fn<() => never>()];
  expect(await checkShards(parts.map((one) => ({ ...checkedShard(one), linkCells, scanSuspects })))).toEqual([]);
  expect([linkCells.mock.calls, scanSuspects.mock.calls]).toEqual([[], []]);

  const mixed = parts.map((one) => (one.shard === 1 ? earlierShard(one, async () => []) : checkedShard(one)));
  expect(await checkShards(mixed)).toEqual([]);
  stores[1]?.write([{ key: inodeKey(command.ino), value: null }]);
  const dangling = [{ shard: 0, what: "directory" }];
  expect(await checkShards(mixed)).toMatchObject(dangling);
  expect(await checkShards(parts.map(checkedShard), {}, { records: [false, false, false], links: [false, true, false] })).toMatchObject(
    dangling,
  );
});
