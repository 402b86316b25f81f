import { inodeNumber, rootInode } from "@cfs/core";
import { expect, test } from "vitest";
import { ChangesBelow } from "./changes-below.ts";

// job/part/deep/file, and other/ beside the job. The last number is the shard.
const [job, other, part, deep, file] = [inodeNumber(2, 1), inodeNumber(3, 1), inodeNumber(4, 2), inodeNumber(5, 3), inodeNumber(6, 3)];

function open(root = rootInode) {
  const durability = { durableSeq: 0, unseenSeq: 0 };
  const parents = [
    [job, rootInode],
    [other, rootInode],
    [part, job],
    [deep, part],
    [file, 0],
  ];
  const cache = new Map(
    parents.map(([ino, parent]) => [ino, { seq: 7, parent: deep, inode: { parent, nlink: 1, kind: ino === file ? "file" : "directory" } }]),
  );
  const below = new ChangesBelow(durability, { root, peekInode: (ino) => cache.get(ino) as never }, 8);
  const create = (parent: number, home = 1) => below.seqBefore({ type: "makeNode", parent, name: "_SUCCESS" } as never, home);
  return { durability, cache, below, create };
}

test("only new names above a closed file wait for it, and only in other shards", () => {
  const { below, create } = open();
  below.closed(file, deep, 9);
  expect([create(job), create(part, 2), create(deep, 3), create(other), create(rootInode, 0)]).toEqual([7, 7, 0, 0, 0]);
  expect(below.seqBefore({ type: "link", parent: job } as never, 1)).toBe(7);
  expect(below.seqBefore({ type: "unlink", parent: job } as never, 1)).toBe(0);
});

test("a later name of a file counts too", () => {
  const { below, create } = open();
  below.submitted({ type: "link", parent: deep } as never, 10, 3, null);
  expect([create(job), create(deep, 3), create(other)]).toEqual([10, 0, 0]);
  below.submitted({ type: "rename", parent: deep, newParent: part } as never, 11, 3, [3, 2]);
  expect([create(job), create(part, 2)]).toEqual([11, 10]);
});

test.each([
  { type: "makeNode", parent: deep, name: "link", kind: "symlink" },
  { type: "makeNode", parent: deep, name: "empty", kind: "directory" },
  { type: "unlink", parent: deep },
  { type: "rename", parent: deep, newParent: rootInode },
  { type: "setAttributes", ino: file },
  { type: "setAttributes", ino: deep },
  { type: "setXattr", ino: file },
  { type: "setFlags", ino: file },
])("so does any other change: %j", (command) => {
  const { below, create } = open();
  below.submitted(command as never, 10, 3, null);
  expect([create(job), create(deep, 3), create(other)]).toEqual([10, 0, 0]);
});

test("a file with several names may lie below any directory", () => {
  const { cache, below, create } = open();
  Object.assign(cache.get(file)?.inode ?? {}, { nlink: 2 });
  below.closed(file, deep, 9);
  expect(create(other)).toBe(7);
  below.submitted({ type: "setAttributes", ino: file } as never, 10, 3, null);
  expect(create(other)).toBe(10);
});

test("a new directory waits for all but new directories", () => {
  const { below } = open();
  const mkdir = (parent: number) => ({ type: "makeNode", parent, name: "new", kind: "directory" }) as never;
  below.submitted({ type: "unlink", parent: deep } as never, 10, 3, null);
  below.submitted(mkdir(deep), 11, 3, null);
  expect(below.seqBefore(mkdir(job), 1)).toBe(10);
});

test("the rename of a tree waits, also in the root", () => {
  const { below } = open();
  below.closed(file, deep, 9);
  const rename = (named: number) =>
    below.seqBefore({ type: "rename", parent: rootInode, newParent: rootInode } as never, 0, { named, replaced: 0 } as never);
  expect([rename(job), rename(other)]).toEqual([7, 0]);
});

test("without a record the last command of the shard counts, and without a path each directory", () => {
  const { cache, below, create } = open();
  cache.delete(file);
  cache.delete(part);
  below.closed(file, deep, 9);
  expect([create(job), create(other), create(other, 3), create(rootInode, 0)]).toEqual([9, 9, 0, 0]);
});

test("the top of a mount of one directory ends the path", () => {
  const { cache, below, create } = open(part);
  cache.delete(job);
  below.closed(file, deep, 9);
  expect([create(part, 2), create(other)]).toEqual([7, 0]);
});

test("what is durable is forgotten", () => {
  const { durability, below, create } = open();
  below.closed(file, deep, 9);
  durability.durableSeq = 7;
  below.closed(file, deep, 9);
  below.submitted({ type: "link", parent: other } as never, 8, 2, null);
  expect(create(job)).toBe(0);
});
