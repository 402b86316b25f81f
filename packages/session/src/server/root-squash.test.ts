/**
 * What a machine without a grant for root is answered, also one that does not keep to the rules.
 */
import { allButRoot, rootInode } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { applyCommand, copyRecord, KvState, MemoryKv, rulesWithSnapshots } from "@cfs/namespace";
import type { ClientCommand, Command } from "@cfs/namespace";
import { beforeEach, expect, test } from "vitest";
import type { Hello, Request } from "../format/session-format.ts";
import { LinkRules } from "./link-rules.ts";
import type { LinkRulesParts } from "./link-rules.ts";
import type { ShardLogs } from "./ports.ts";
import { squashedTo, RootSquash } from "./root-squash.ts";

const clientId = "a".repeat(32) as ClientId;
const tenantId = "b".repeat(32);
const time = { sec: 1, nsec: 0 };
const [secret, open] = [2, 3].map((count) => (count * 65_536) as InodeNumber) as [InodeNumber, InodeNumber];
let squash: RootSquash;
let state: KvState;

beforeEach(() => {
  state = new KvState(new MemoryKv());
  const context = { clientId: null, payloadIndex: null, areNumbersJudged: true } as const;
  applyCommand(state, { type: "format", clusterId: "", shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time }, context);
  for (const [ino, mode] of [[secret, 0o600] as const, [open, 0o644] as const]) {
    const node = { kind: "file", umask: 0, rdev: 0, target: null } as const;
    const caller = { uid: 0, gid: 0, groups: null };
    applyCommand(state, { type: "makeNode", parent: rootInode, name: `f${ino}` as Name, ino, mode, ...node, caller, time }, context);
  }
  squash = new RootSquash(
    { placement: { shardCount: 1, isScattered: false }, list: [{ state }] } as unknown as ShardLogs,
    {
      read: () => expect.unreachable("there is one node"),
    },
    allButRoot,
  );
});

test("root is squashed unless the certificate grants it, and never on the machine of the server", () => {
  expect(squashedTo(null)).toBeNull();
  expect(squashedTo({ role: "client", id: "", grants: ["root"] })).toBeNull();
  expect(squashedTo({ role: "client", id: "", grants: ["admin"] })).toBe(allButRoot);
});

test("content that only root may read is not sent, neither alone nor with an inode", () => {
  const read = (ino: InodeNumber): Request => ({ kind: "read", ino, offsetBytes: 0, lengthBytes: 1 });
  const inode = (ino: InodeNumber, withInline: boolean): Request => ({ kind: "inode", ino, withInline, lease: "read" });
  for (const request of [read(secret), inode(secret, true)]) expect(() => squash.allowed(request)).toThrow(/^ACCESS_DENIED/);
  for (const request of [read(open), inode(open, true), inode(secret, false)]) expect(squash.allowed(request)).toBe(request);
  const plan = (ino: InodeNumber): Request => ({ kind: "plan", ino, offsetBytes: 0, lengthBytes: 1 });
  expect(() => squash.allowed(plan(secret))).toThrow(/^ACCESS_DENIED/);
  expect(squash.allowed(plan(open))).toMatchObject({ isRestricted: true });
  const listing: Request = { kind: "directory", parent: rootInode, cookie: 0, limit: 10, withInline: true, lease: "read" };
  expect(squash.allowed(listing)).toMatchObject({ withInline: false });
  expect(() => squash.allowed({ kind: "firstPages", parents: [rootInode, secret] })).toThrow(/^ACCESS_DENIED/);
  expect(() => squash.allowed({ kind: "sorted", parent: rootInode, from: "", limit: 1, xattrName: "user.x" })).toThrow(/^ACCESS_DENIED/);
});

test.each([
  [["root"], [1, 1, 1]],
  [[], [0, 1, 0]],
  [
    ["root", `tenant:${tenantId}`],
    [1, 0, 0],
  ],
])("a machine with the grants %j gets the names only of blocks that it may read", (grants, counts) => {
  Object.assign(state.inode(secret) ?? {}, { tree: rootInode });
  const parts = {
    shards: { list: [{ state }] },
    sharing: { onStandby: new Set() },
    tenants: () => new Map([[tenantId, { root: rootInode }]]),
  };
  const rules = new LinkRules(parts as unknown as LinkRulesParts, { role: "client", id: "", grants });
  rules.greet({ version: 99, isAlone: false, clientId } as Hello);
  const file = { cut: 0, ino: open, firstBlock: 0, count: 1 };
  const allowed = rules.allowed({ kind: "blockNames", files: [{ ...file, ino: secret }, file, { ...file, cut: 7 }] });
  expect(allowed).toMatchObject({ files: counts.map((count) => ({ count })) });
});

test("a command that needs root is refused with the reason", async () => {
  const unlink: ClientCommand = {
    type: "unlink",
    parent: rootInode,
    name: `f${open}` as Name,
    directory: false,
    caller: { uid: 1000, gid: 1000, groups: null },
    time,
  };
  expect((await squash.refusalOf(unlink, clientId))?.message).toMatch(/^NOT_PERMITTED: unlink: inode \d+ of another user/);
});

test("a directory of root on another node is judged too", async () => {
  const shards = { list: [null, { state: new KvState(new MemoryKv()) }] } as unknown as ShardLogs;
  const spread = new RootSquash(shards, { read: async (wanted) => copyRecord(state, wanted) }, allButRoot);
  const rename = { type: "rename", parent: open + 1, name: "a", newParent: rootInode, newName: "b" } as ClientCommand;
  expect((await spread.refusalOf(rename, clientId))?.code).toBe("NOT_PERMITTED");
});

test("a file of another user can be neither read nor cloned through a view, whatever its mode is now", async () => {
  const run = (command: Command): void =>
    expect(applyCommand(state, command, { clientId: null, payloadIndex: null, areNumbersJudged: true })).toMatchObject({ errno: 0 });
  const root = { caller: { uid: 0, gid: 0, groups: null }, time };
  const unchanged = { uid: null, gid: null, sizeBytes: null, atime: null, mtime: null, ctime: null, killSetId: false, isTouch: false };
  const chmod = (ino: InodeNumber, mode: number): void => run({ type: "setAttributes", ino, mode, ...unchanged, ...root });
  run({ type: "raiseRules", version: rulesWithSnapshots });
  run({ type: "setXattr", ino: secret, name: "user.key", value: Uint8Array.of(1), flags: 0, killSetGid: false, ...root });
  chmod(rootInode, 0o700);
  run({ type: "changeSnapshots", change: { kind: "keep", cut: 1 } });
  chmod(rootInode, 0o755);
  chmod(secret, 0o666);
  const view = (request: Request, cut = 1): Request => ({ kind: "view", cut, request });
  const read = (ino: InodeNumber): Request => ({ kind: "read", ino, offsetBytes: 0, lengthBytes: 1 });
  const held = { withInline: true, lease: "held" } as const;
  const refused: Request[] = [
    read(secret),
    { kind: "inode", ino: secret, ...held },
    { kind: "xattr", ino: secret, name: "user.key" },
    { kind: "dirent", parent: rootInode, name: `f${secret}` as Name, ...held },
    { kind: "directory", parent: rootInode, cookie: 0, limit: 10, ...held },
  ];
  for (const request of refused) {
    expect(squash.allowed(request).kind).toBe(request.kind);
    expect(() => squash.allowed(view(request))).toThrow(/^ACCESS_DENIED/);
  }
  expect(squash.allowed(view(read(open)))).toEqual(view(read(open)));
  expect(() => squash.allowed(view(read(open), 2))).toThrow(/^STALE_HANDLE/);

  const range = { sourceOffsetBytes: 0, targetOffsetBytes: 0, lengthBytes: 1, caller: { uid: 1000, gid: 1000, groups: null }, time };
  const refusal = async (source: InodeNumber, cut: number): Promise<string | undefined> =>
    (await squash.refusalOf({ type: "copyRange", cut, source, target: secret, ...range }, clientId))?.code;
  expect([await refusal(open, 1), await refusal(secret, 1), await refusal(open, 2)]).toEqual([undefined, "NOT_PERMITTED", "NOT_PERMITTED"]);

  // Listings carry inodes of files, and these have the content of small ones.
  run({ type: "changeSnapshots", change: { kind: "keep", cut: 2 } });
  for (const request of refused.slice(3)) expect(squash.allowed(view(request, 2))).toMatchObject({ request: { withInline: false } });
});

test("the trash is asked only as a user of the machine, and only its entries are restored", async () => {
  const ids = { first: 1000, last: 1999 };
  const shards = { list: [{ state }] } as unknown as ShardLogs;
  const judge = new RootSquash(shards, { read: () => expect.unreachable() }, ids, { mayRestore: async ({ ino }) => ino === open });
  const query = { action: "list", path: "", parent: 0, after: null } as const;
  const ask = (uid: number): Request =>
    judge.allowed({ kind: "trash", query: { ...query, caller: { uid, gid: 1000, groups: [0, 1001] } } });
  for (const uid of [0, 2000]) expect(() => ask(uid)).toThrow(/^ACCESS_DENIED/);
  expect(ask(1000)).toMatchObject({ query: { caller: { groups: [1001] } } });
  Object.assign(state.inode(rootInode) ?? {}, { mode: 0o777 });
  Object.assign(state.inode(secret) ?? {}, { nlink: 0 });
  const link = { type: "link", parent: rootInode, name: "a" as Name, caller: { uid: 1000, gid: 1000, groups: null }, time } as const;
  const restores = { parent: rootInode, timeUs: 1, name: link.name };
  expect(await judge.refusalOf({ ...link, ino: open, restores }, clientId)).toBeNull();
  expect((await judge.refusalOf({ ...link, ino: secret, restores }, clientId))?.code).toBe("NOT_PERMITTED");
  expect((await judge.refusalOf({ ...link, ino: secret }, clientId))?.text).toContain("deleted inode");
});

test("only its maker may change a file whose transaction is still open", async () => {
  const session = (id: ClientId) => ({ grants: id === clientId ? [{ begin: 2, end: 3 }] : [] });
  const log = { state: { inode: () => null, session }, whenUnlocked: () => Promise.resolve() };
  const judge = new RootSquash({ list: [log] } as unknown as ShardLogs, { read: () => expect.unreachable() }, allButRoot);
  const write = { type: "write", ino: secret, caller: { uid: 1000 } } as ClientCommand;
  expect(judge.refusalOf(write, clientId)).toBeNull();
  expect((await judge.refusalOf(write, "c".repeat(32) as ClientId))?.code).toBe("NOT_PERMITTED");
});
