/** Which commands of a session share a transaction, and which need none. */
import { inodeNumber, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { ClientCommand, Command, FileKind } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

function link(ino: InodeNumber, name: string): ClientCommand {
  return { type: "link", ino, parent: rootInode, name: name as Name, ...change };
}

/**
 * Sends the commands at once. Returns the types of the entries that they cause in the first shard.
 */
async function entriesOf(
  bed: EngineBed,
  commandsOf: (newInode: () => InodeNumber) => readonly ClientCommand[],
  shard = 0,
): Promise<Command["type"][]> {
  const client = await bed.connect();
  let count = (await client.takeGrant(shard)).begin;
  const commands = commandsOf(() => inodeNumber(count++, shard));
  const propose = vi.spyOn(bed.tenure(0).shard, "propose");
  commands.forEach((command, index) => client.submit(index + 1, command, [], null));
  client.hurry();
  await expect.poll(() => client.durableSeq).toBe(commands.length);
  return propose.mock.calls.filter(([{ clientId }]) => clientId === client.clientId).map(([{ command }]) => command.type);
}

test("many links into another shard need few entries", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const file = await bed.create(1);
  const entryCount = (): number => bed.tenure(0).shard.appliedIndex + bed.tenure(1).shard.appliedIndex;
  const before = entryCount();
  await entriesOf(bed, () => Array.from({ length: 200 }, (_, at) => link(file, `link${at}`)));
  expect(entryCount() - before).toBeLessThan(30);
  expect([await bed.check(), bed.rejections]).toEqual([[], []]);
  expect(bed.engine.shards.at(1).state.inode(file)?.nlink).toBe(201);
});

test("before the rules have chains, they need few transactions", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const file = await bed.create(1);
  Object.assign(bed.engine.shards.first.state.superblock() ?? {}, { rulesVersion: 10 });
  const entries = await entriesOf(bed, () => Array.from({ length: 200 }, (_, at) => link(file, `link${at}`)));
  expect(entries.length).toBeLessThan(20);
  expect([await bed.check(), bed.rejections]).toEqual([[], []]);
  expect(bed.engine.shards.at(1).state.inode(file)?.nlink).toBe(201);
});

test.for([
  { rulesVersion: 6, decisions: 4 },
  { rulesVersion: 5, decisions: 64 },
])("64 new directories in another shard: %j", async ({ rulesVersion, decisions }) => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  Object.assign(bed.engine.shards.first.state.superblock() ?? {}, { rulesVersion });
  const node = { type: "makeNode", parent: rootInode, kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null, ...change } as const;
  const entries = await entriesOf(
    bed,
    (next) => Array.from({ length: 64 }, (_, at) => ({ ...node, name: `new${at}` as Name, ino: next() })),
    1,
  );
  expect(entries.length).toBeGreaterThanOrEqual(decisions);
  expect(entries.length).toBeLessThan(decisions + 8);
  expect([await bed.check(), bed.rejections]).toEqual([[], []]);
});

test("a command that fails among them is the only one that is rejected", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const file = await bed.create(1);
  await entriesOf(bed, () => ["a", "b", "c", "b", "d"].map((name) => link(file, name)));
  expect([await bed.check(), bed.rejections]).toEqual([[], ["link failed on the server"]]);
  expect(bed.engine.shards.at(1).state.inode(file)?.nlink).toBe(5);
});

test("there is no series while a node of an older release may apply the log", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const file = await bed.create(1);
  Object.assign(bed.engine.shards.first.state.superblock() ?? {}, { rulesVersion: 2 });
  const names = ["a", "b", "c", "d"];
  expect(await entriesOf(bed, () => names.map((name) => link(file, name)))).toEqual(names.map(() => "decide"));
});

test.for([
  { kinds: ["file"], waits: false, crosses: false },
  { kinds: ["directory", "file"], waits: true, crosses: false },
  { kinds: ["directory"], waits: true, crosses: true },
] as const)("the last of some new inodes moves inside its shard: %j", async ({ kinds, waits, crosses }) => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const node = (ino: InodeNumber, name: string, nodeKind: FileKind): ClientCommand => {
    const fields = { kind: nodeKind, mode: 0o755, umask: 0, rdev: 0, target: null, ...change };
    return { type: "makeNode", parent: rootInode, name: name as Name, ino, ...fields };
  };
  let newParent = rootInode;
  await entriesOf(bed, (newInode) => [node((newParent = newInode()), "target", "directory")]);
  const { transactions } = bed.tenure(0);
  const crossing = vi.spyOn(transactions, "proposeCrossing");
  const [propose, name] = [transactions.propose.bind(transactions), `new${kinds.length - 1}` as Name];
  let isEarly = false;
  transactions.propose = (proposal) => {
    isEarly ||= proposal.command.type === "rename" && bed.engine.shards.first.state.dirent(rootInode, name) === null;
    return propose(proposal);
  };
  const move = { type: "rename", parent: rootInode, name, newParent, newName: name, flags: 0, whiteout: 0, ...change } as const;
  await entriesOf(bed, (newInode) => [...kinds.map((kind, at) => node(newInode(), `new${at}`, kind)), move]);
  expect([!isEarly, crossing.mock.calls.length > 0, bed.rejections]).toEqual([waits, crosses, []]);
});
