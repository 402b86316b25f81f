/** Which earlier command of another shard a command waits for. */
import { CfsError, inodeNumber, rootInode } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import { expect, test } from "vitest";
import { Durability } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import { needsOf } from "../conflicts/parked-needs.ts";
import type { Basis } from "../ports/basis.ts";
import { CrashOrder } from "./crash-order.ts";
import { ShardUses } from "./shard-uses.ts";

const [directory, file] = [inodeNumber(5, 1), inodeNumber(6, 3)];

function open() {
  const durability = new Durability({ memoryBytesMax: Infinity });
  const uses = new ShardUses(durability, 8);
  const peekInode = (ino: number) => (ino === directory ? { inode: { parent: rootInode } } : undefined);
  const order = new CrashOrder(durability, uses, { root: rootInode, peekInode } as never, 8);
  /** Each write is an append. */
  const run = (type: ClientCommand["type"], home: number, other?: number): number => {
    const [command, basis] = [
      { type, parent: rootInode, newParent: rootInode, offsetBytes: 9, lengthBytes: 1 },
      { inodes: [{ sizeBytes: 9 }] },
    ];
    const afterSeq = order.next(command as ClientCommand, home, other === undefined ? null : [home, other], basis as unknown as Basis);
    uses.note(durability.submit(0, 0), home, home);
    return afterSeq;
  };
  return { durability, order, run };
}

test("only the shard of its directory waits for a spread file, from its close on", () => {
  const { durability, order, run } = open();
  expect([run("write", 3), run("makeNode", 1)]).toEqual([0, 0]);
  order.closed(file, directory, true);
  expect([run("makeNode", 1), run("link", 2, 1), run("link", 3, 1), run("makeNode", 2)]).toEqual([1, 1, 0, 0]);
  durability.reset(new CfsError("IO", "the session is lost"));
  expect(run("makeNode", 1)).toBe(0);
});

test("a rename across shards keeps its place among the changes of other homes", () => {
  const { run } = open();
  expect([run("makeNode", 3), run("makeNode", 1), run("rename", 1, 2), run("makeNode", 1), run("unlink", 4)]).toEqual([0, 0, 1, 0, 3]);
});

test("the later renames of a burst pass appends, but not the end of a new file that is closed", () => {
  const { order, run } = open();
  expect([run("write", 3), run("rename", 1, 2), run("write", 3), run("rename", 1, 2)]).toEqual([0, 1, 0, 0]);
  order.closed(file, 0, true);
  expect(run("rename", 1, 2)).toBe(3);
});

test("the fsync of a directory waits for its spread files in a dark shard", () => {
  const { durability, order, run } = open();
  const change = { seq: 1, ino: file, movesPaths: false };
  run("write", 3);
  order.closed(file, directory, true);
  durability.progress({ durableSeq: 0, availableBytes: 0, parked: { passedSeq: 1, changes: [change] } });
  run("makeNode", 1);
  const state = { peekInode: () => undefined } as unknown as PartialState;
  expect([directory, inodeNumber(5, 2)].map((ino) => needsOf(state, order, 8, ino)(change))).toEqual([true, false]);
});
