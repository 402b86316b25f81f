/**
 * An entry count that is too low must not let a directory go, because its files would be cut off.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import { root } from "@cfs/namespace/testing";
import { Chains } from "@cfs/replication";
import { expect, test, vi } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const by = { caller: root, time: { sec: 1, nsec: 0 } };
const unlink = (parent: InodeNumber, name: string, directory: boolean): ClientCommand => ({
  type: "unlink",
  parent,
  name: name as Name,
  directory,
  ...by,
});
const renameOver = (name: string): ClientCommand => ({
  type: "rename",
  parent: rootInode,
  name: "other" as Name,
  newParent: rootInode,
  newName: name as Name,
  flags: 0,
  whiteout: 0,
  ...by,
});

test.each([
  ["an rmdir", "d0", (name: string) => unlink(rootInode, name, true)],
  ["a rename", "d0", renameOver],
  ["an rmdir across shards", "d1", (name: string) => unlink(rootInode, name, true)],
  ["a rename across shards", "d1", renameOver],
])("%s fails, and the count is raised", async (_, name, commandFor) => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  for (const one of ["d0", "other"]) await bed.makeDirectory(one);
  const ino = bed.engine.shards.first.state.dirent(rootInode, name as Name)?.ino as InodeNumber;
  const shard = bed.engine.shards.ofInode(ino);
  const [first] = [await bed.create(shardOf(ino, 2), ino), await bed.create(shardOf(ino, 2), ino)];
  const firstName = shard.state.inode(first)?.home?.name as string;
  // As after a start: no look has seen this record.
  shard.state.changeInode({ ...(shard.state.inode(ino) ?? expect.unreachable()), entryCount: 1 });
  const client = await bed.connect();
  client.submit(1, unlink(ino, firstName, false), [], null);
  client.submit(2, commandFor(name), [], null);
  await vi.waitFor(() => expect(bed.rejections.join()).toContain("failed on the server"));
  expect([shard.state.inode(ino), [...shard.state.damage]]).toMatchObject([
    { nlink: 2, entryCount: 1 },
    [expect.stringContaining("too small")],
  ]);
});

const rename = (parent: InodeNumber, name: string, newName: string) =>
  ({ ...renameOver(newName), parent, name: name as Name, via: 0 }) as ClientCommand;

test.each([
  ["an rmdir", "d0", (name: string) => unlink(rootInode, name, true)],
  ["a rename", "d0", renameOver],
  ["an rmdir across shards", "d1", (name: string) => unlink(rootInode, name, true)],
])("%s fails in the middle of a chain too", async (_, name, commandFor) => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  for (const one of ["d0", "other"]) await bed.makeDirectory(one);
  const { state } = bed.engine.shards.first;
  const [ino, far] = [name, "d1"].map((one) => state.dirent(rootInode, one as Name)?.ino) as [InodeNumber, InodeNumber];
  const shard = bed.engine.shards.ofInode(ino);
  const nameOf = (file: InodeNumber) => bed.engine.shards.ofInode(file).state.inode(file)?.home?.name as string;
  const [counted] = [await bed.create(shardOf(ino, 2), ino), await bed.create(shardOf(ino, 2), ino)];
  const crossing = await bed.create(1, far);
  const inode = shard.state.inode(ino) ?? expect.unreachable();
  shard.state.changeInode({ ...inode, entryCount: inode.entryCount - 1 });
  const begin = vi.spyOn(Chains.prototype, "begin");
  const client = await bed.connect();
  const commands = [rename(far, nameOf(crossing), "a"), rename(ino, nameOf(counted), "b"), commandFor(name), rename(rootInode, "a", "c")];
  for (const [at, command] of commands.entries()) client.submit(at + 1, command, [], null);
  await vi.waitFor(() => expect(state.dirent(rootInode, "c" as Name)).not.toBeNull());
  expect(begin).toHaveBeenCalled();
  begin.mockRestore();
  expect([shard.state.inode(ino), bed.rejections]).toMatchObject([{ nlink: 2, entryCount: 1 }, [expect.stringContaining("failed")]]);
});
