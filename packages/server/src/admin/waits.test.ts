/** The report of waits on a real engine: its paths, its limits, and who may see them. */
import type { AdminService, StatusReply, Wait } from "@cfs/api";
import { inodeNumber, rootInode, shardKeyOf, shownInode, silentLogger, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { PathSearch } from "@cfs/engine";
import { EngineBed } from "@cfs/engine/testing";
import type { CallContext, Handlers, PeerIdentity } from "@cfs/rpc";
import type { SharingWait } from "@cfs/session/server";
import { expect, test } from "vitest";
import { Waits, withVisibleWaits } from "./waits.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const [waiter, holder] = ["a".repeat(32) as ClientId, "b".repeat(32) as ClientId];

function rename(bed: EngineBed, [parent, name]: [InodeNumber, string], [newParent, newName]: [InodeNumber, string]): Promise<void> {
  const names = { parent, name: name as Name, newParent, newName: newName as Name };
  return bed.run({ type: "rename", ...names, flags: 0, whiteout: 0, ...change }, shardKeyOf(parent));
}

/** The bed has a directory for each shard but the first. */
function directory({ engine }: EngineBed, shard: number): InodeNumber {
  return engine.shards.first.state.dirent(rootInode, `d${shard}` as Name)?.ino as InodeNumber;
}

async function fileIn(bed: EngineBed, shard: number): Promise<{ ino: InodeNumber; name: string }> {
  const ino = await bed.create(shard);
  return { ino, name: `f${Math.floor(ino / 65_536) + 1}` };
}

test("paths are found before and after a checkpoint, across shards, and after a move", async () => {
  await using bed = await EngineBed.start({ shardCount: 3 });
  const search = new PathSearch(bed.engine.shards);
  const pathOf = async (ino: InodeNumber, entries = 10_000): Promise<unknown> => (await search.ofInode(ino, { entries }))?.path;
  const { ino, name } = await fileIn(bed, 1);
  expect(await pathOf(ino)).toBe(`/d1/${name}`);
  for (const shard of bed.engine.shards.list) await shard.machine.checkpoint();
  expect(await pathOf(ino)).toBe(`/d1/${name}`);
  expect(await search.ofSlot(1, { entries: 10_000 })).toEqual({ path: "/d1", isPublic: true });
  await rename(bed, [directory(bed, 1), name], [directory(bed, 2), "a\u001b[2J\xff"]);
  await expect.poll(() => pathOf(ino), { timeout: 10_000 }).toBe("/d2/a\\x1b[2J\\xff");
  expect(await pathOf(rootInode)).toBe("/");
  expect(await pathOf(ino, 30), "the budget is too small").toBeUndefined();
  expect(await pathOf(inodeNumber(999, 1))).toBeUndefined();
});

test("a path below a private directory is not public", async () => {
  await using bed = await EngineBed.start({ shardCount: 2 });
  const search = new PathSearch(bed.engine.shards);
  const [ino, parent] = [await bed.create(1), directory(bed, 1)];
  const unchanged = { uid: null, gid: null, sizeBytes: null, atime: null, mtime: null, ctime: null, isTouch: false, killSetId: false };
  await bed.run({ type: "setAttributes", ino: parent, mode: 0o711, ...unchanged, ...change }, 1);
  expect(await search.ofInode(ino, { entries: 10_000 })).toMatchObject({ isPublic: false });
  expect(await search.ofInode(parent, { entries: 10_000 })).toMatchObject({ isPublic: true });
});

test("a report has the longest waits, and leaves out short ones", async () => {
  await using bed = await EngineBed.start();
  const { ino, name } = await fileIn(bed, 0);
  const wait: SharingWait = { waiter, holders: [holder], kind: "lock", mode: "write", key: ino, waitedMs: 0 };
  let own = [wait, { ...wait, waitedMs: 300.5 }];
  const waits = new Waits({
    paths: bed.engine.paths,
    shards: bed.engine.shards,
    sharing: { waits: () => own },
    clock: systemClock(),
    logger: silentLogger,
  });
  await expect
    .poll(() => waits.report(), { timeout: 10_000 })
    .toEqual([
      {
        waiter,
        holders: [holder],
        kind: "lock",
        mode: "write",
        waitedMs: 300,
        inode: shownInode(ino),
        path: `/${name}`,
        isPathPublic: true,
      },
    ]);
  own = Array.from({ length: 500 }, (_, index) => ({ ...wait, waitedMs: 1_000 + index }));
  const many = await waits.report();
  expect([many.length, many[0]?.waitedMs]).toEqual([100, 1_499]);
});

test("a mount that does not give a lease back is named with the path", async () => {
  await using bed = await EngineBed.start();
  const { ino, name } = await fileIn(bed, 0);
  const [first, second] = [await bed.connect(), await bed.connect()];
  const wanted = [{ key: ino, mode: "write" }] as const;
  Object.assign(first.listener ?? {}, { onRecall: () => undefined });
  await first.takeLeases(wanted);
  const taking = second.takeLeases(wanted);
  const waits = new Waits({
    paths: bed.engine.paths,
    shards: bed.engine.shards,
    sharing: bed.engine.sharing,
    clock: systemClock(),
    logger: silentLogger,
  });
  await expect
    .poll(() => waits.report(), { timeout: 10_000 })
    .toMatchObject([{ waiter: second.clientId, holders: [first.clientId], kind: "lease", path: `/${name}` }]);
  await first.close();
  await taking;
});

test.each<[PeerIdentity["role"], PeerIdentity["grants"], string]>([
  ["client", [], ""],
  ["client", ["admin"], ""],
  ["client", ["root"], "/secret"],
  ["node", [], "/secret"],
])("a %s with the grants %j gets a private path as %j", async (role, grants, expected) => {
  const waits = [
    { path: "/open", isPathPublic: true },
    { path: "/secret", isPathPublic: false },
  ] as Wait[];
  const calls = withVisibleWaits<Pick<Handlers<AdminService>, "status" | "clientList">>({
    status: async () => ({ waits }) as unknown as StatusReply,
    clientList: async () => ({ clients: [], waits, waitClients: [] }),
  });
  const context: CallContext = {
    signal: new AbortController().signal,
    peer: "",
    isForwarded: false,
    identity: { role, id: waiter, grants },
  };
  for (const reply of [await calls.status({}, context), await calls.clientList({}, context)])
    expect(reply.waits.map(({ path }) => path)).toEqual(["/open", expected]);
});
