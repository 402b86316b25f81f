/** What machines without a grant for root may do with files of root and of others. */
import { allButRoot, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { beforeEach, expect, test } from "vitest";
import type { ClientCommand, SetAttributes } from "../commands.ts";
import { ada, clientId, kernelAda, root, World } from "../testing/world.ts";
import { needsRoot } from "./without-root.ts";

let world: World;

beforeEach(() => {
  world = new World();
});

function make(name: string, kind: "file" | "directory", mode: number, parent: InodeNumber = rootInode, caller = root): InodeNumber {
  const ino = world.newInode();
  const node = { kind, mode, umask: 0, rdev: 0, target: null };
  world.must({ type: "makeNode", parent, name: name as Name, ino, ...node, caller, time: world.time() });
  return ino;
}

function judge(command: ClientCommand, ids = allButRoot): string | null {
  return needsRoot({ stateOf: () => world.server, orphan: (ino) => world.server.orphan(ino), clientId, ids }, command);
}

function write(ino: InodeNumber, caller = kernelAda): ClientCommand {
  const source = { kind: "inline", bytes: Uint8Array.of(1) } as const;
  const common = { offsetBytes: 0, lengthBytes: 1, setTimes: true, killSetId: true, spill: false };
  return { type: "write", ino, source, ...common, caller, time: world.time() };
}

function newFile(parent: InodeNumber, caller = kernelAda): ClientCommand {
  const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
  return { type: "makeNode", parent, name: "new" as Name, ino: world.newInode(), ...node, caller, time: world.time() };
}

function attributes(ino: InodeNumber, change: Partial<SetAttributes>): ClientCommand {
  const nothing = {
    mode: null,
    uid: null,
    gid: null,
    sizeBytes: null,
    atime: null,
    mtime: null,
    ctime: null,
    isTouch: false,
    killSetId: false,
  };
  return { type: "setAttributes", ino, ...nothing, caller: kernelAda, time: world.time(), ...change };
}

test("files of root that others may not write are safe", () => {
  expect(judge(write(make("private", "file", 0o644)))).toMatch(/of another user/);
  expect(judge(write(make("open", "file", 0o666)))).toBeNull();
  expect(judge(newFile(rootInode))).toMatch(/of another user/);
  expect(judge(newFile(make("shared", "directory", 0o777)))).toBeNull();
});

test("nobody becomes root, and nothing becomes root's", () => {
  const shared = make("shared", "directory", 0o777);
  const own = make("own", "file", 0o644, shared, ada);
  expect(judge(newFile(shared, { uid: 0, gid: 0, groups: null }))).toMatch(/new file of another user/);
  expect(judge(write(own, { uid: 0, gid: 0, groups: null }))).toMatch(/as another user/);
  expect(judge(attributes(own, { uid: 0 }))).toMatch(/owner/);
  expect(judge(attributes(own, { gid: 0 }))).toMatch(/another group/);
  expect(judge(attributes(own, { mode: 0o600 }))).toBeNull();
  expect(judge(attributes(make("roots", "file", 0o666), { mode: 0o777 }))).toMatch(/of another user/);
});

test("in a sticky directory of root each may take what is its own", () => {
  const sticky = make("tmp", "directory", 0o1777);
  make("of-root", "file", 0o666, sticky);
  make("of-ada", "file", 0o600, sticky, ada);
  const unlink = (name: string): ClientCommand => ({
    type: "unlink",
    parent: sticky,
    name: name as Name,
    directory: false,
    caller: kernelAda,
    time: world.time(),
  });
  expect([judge(unlink("of-root")), judge(unlink("of-ada"))]).toEqual([expect.stringMatching(/sticky/), null]);
});

test("attributes that give power are for root", () => {
  const own = make("own", "file", 0o644, make("shared", "directory", 0o777), ada);
  const set = (name: string, value: Uint8Array | null): ClientCommand => ({
    type: "setXattr",
    ino: own,
    name,
    value,
    flags: 0,
    killSetGid: false,
    caller: kernelAda,
    time: world.time(),
  });
  expect(judge(set("security.capability", Uint8Array.of(1)))).toMatch(/attribute/);
  expect([judge(set("security.capability", null)), judge(set("user.note", Uint8Array.of(1)))]).toEqual([null, null]);
});

test("the mount itself keeps access times", () => {
  const file = make("readable", "file", 0o644);
  const time = { sec: 1, nsec: 0 };
  expect(judge(attributes(file, { atime: time, ctime: time, caller: { uid: 0, gid: 0, groups: null } }))).toBeNull();
});

test("a file that is still on its way into the log cannot become a program of root", () => {
  const coming = world.newInode();
  expect(judge(attributes(coming, { uid: 0, mode: 0o4755 }))).toMatch(/another owner/);
  expect(judge(attributes(coming, { gid: 0, mode: 0o2755 }))).toMatch(/another group/);
  expect(judge(attributes(coming, { uid: kernelAda.uid, mode: 0o600 }))).toBeNull();
  expect(judge(newFile(coming, { ...kernelAda, gid: 0 }))).toMatch(/or group/);
});

test("a range of ids keeps a machine away from all other users", () => {
  const shared = make("shared", "directory", 0o777);
  const ids = { first: 5_000, last: 5_999 };
  const inside = { uid: 5_000, gid: 5_999, groups: null };
  expect(judge(newFile(shared, inside), ids)).toBeNull();
  expect(judge(newFile(shared), ids)).toMatch(/another user/);
  expect(judge(write(make("private", "file", 0o660, shared, ada), inside), ids)).toMatch(/another user/);
  expect(judge(write(make("open", "file", 0o666, shared, ada), inside), ids)).toBeNull();
});
