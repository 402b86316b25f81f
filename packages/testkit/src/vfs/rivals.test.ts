/** Programs that compete for locks, names, slots or free space. */
import { lockEndMax, rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { LockRange } from "@cfs/vfs";
import { expect, test } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { ada, Mounted, newDirectory, newFile, turn } from "./fixture.ts";

function lockOf(owner: string, kind: LockRange["kind"], type: LockRange["type"] = "write"): LockRange {
  return { owner: owner.repeat(16), kind, type, begin: 0n, end: lockEndMax, pid: 1 };
}

async function openTwice(): Promise<{ at: Mounted; one: number; other: number }> {
  const at = new Mounted();
  const ino = await at.make("file");
  return { at, one: await at.open(ino), other: await at.open(ino) };
}

test("two holders of a shared flock both get the exclusive one, in turn", async () => {
  const { at, one, other } = await openTwice();
  await at.vfs.lock(one, lockOf("a", "whole", "read"), true);
  await at.vfs.lock(other, lockOf("b", "whole", "read"), true);
  const upgrade = async (handle: number, owner: string): Promise<void> => {
    await at.vfs.lock(handle, lockOf(owner, "whole"), true);
    await at.vfs.unlock(handle, lockOf(owner, "whole"));
  };
  await Promise.all([upgrade(one, "a"), upgrade(other, "b")]);
  expect(await at.vfs.testLock(one, lockOf("c", "whole"))).toBeNull();
});

test("a lock ends although its process closed another descriptor while it waited", async () => {
  const { at, one, other } = await openTwice();
  await at.vfs.lock(one, lockOf("a", "range"), true);
  const waiting = at.vfs.lock(other, lockOf("b", "range"), true);
  await turn();
  await at.vfs.flush(other, lockOf("b", "range").owner);
  await at.vfs.unlock(one, lockOf("a", "range"));
  await waiting;
  await at.vfs.release(other);
  expect(await at.vfs.testLock(one, lockOf("c", "range"))).toBeNull();
});

test("a program that lost its lock with the session cannot write until it unlocks", async () => {
  const { at, one, other } = await openTwice();
  await at.vfs.sync(one, false);
  await at.vfs.lock(one, lockOf("a", "whole"), true);
  await expect(at.vfs.lock(other, lockOf("b", "whole"), false)).rejects.toMatchObject({ code: "AGAIN" });
  await at.server.loseSession(at.remote, "evicted");
  await expect(at.write(one, 0, "x")).rejects.toMatchObject({ code: "IO" });
  expect(await at.write(other, 0, "x")).toBe(1);
  const ino = at.vfs.openForWriting[0] ?? expect.unreachable();
  for (const change of [
    async () => at.vfs.setAttributes(ino, { sizeBytes: 0, handle: one }, ada),
    async () => at.vfs.allocate(one, 3, 0, 1, ada),
    async () => at.vfs.copyRange(other, 0, one, 1, 1, ada),
  ])
    await expect(change()).rejects.toMatchObject({ code: "IO" });
  await at.vfs.unlock(one, lockOf("a", "whole"));
  expect(await at.write(one, 0, "x")).toBe(1);
});

test("a create that comes second does not open a file that the kernel has not checked", async () => {
  const at = new Mounted();
  const create = async (mode: number): Promise<unknown> => {
    await at.make(`${mode}`, { ...newFile, mode });
    return at.vfs.create(rootInode, `${mode}` as Name, newFile, 2, { ...ada, groups: null });
  };
  for (const mode of [0o600, 0o644, 0o660, 0o606]) await expect(create(mode)).rejects.toMatchObject({ code: "STALE_HANDLE" });
  await expect(create(0o666)).resolves.toHaveProperty("file");
});

test("a lock that waits for the claims of others does not go to a session that has ended", () => {
  const server = new MemoryServer();
  const [late, dead] = [server.newSession(), server.newSession()];
  const lock = { action: "try", ino: rootInode, kind: "whole", type: "write", begin: 0n, end: 9n, owner: "1", pid: 1 } as const;
  server.sharing.expect([late]);
  server.handler.answer({ kind: "lock", lock }, dead, () => undefined)?.();
  server.sharing.drop(dead);
  server.sharing.drop(late);
  expect([...server.sharing.locks.held()]).toEqual([]);
});

test("inode numbers bring no slots along when their connection has ended", async () => {
  const server = new MemoryServer();
  const client = server.newSession();
  await new Promise((resolve) => {
    server.handler.answer({ kind: "grant", shard: 0 }, client, resolve)?.();
  });
  expect(server.sharing.leases.countOf(client)).toBe(0);
});

test("a lookup that waits for a transaction brings no slot along when its connection has ended", async () => {
  const at = new Mounted();
  await at.make("below", newDirectory);
  const { server } = await at.again();
  const client = server.newSession();
  const request = { kind: "dirent", parent: rootInode, name: "below" as Name, withInline: false, lease: "read" } as const;
  server.whenUnlocked = () => Promise.resolve();
  server.handler.answer(request, client, () => undefined)?.();
  server.whenUnlocked = () => null;
  server.sharing.drop(client);
  await turn();
  expect(server.sharing.leases.countOf(client)).toBe(0);
});

test("a write to a full file system fails, although another program always has a change on its way", async () => {
  const at = new Mounted({ serverOptions: { capacityBytes: 1 << 16, isDurableAtOnce: false } });
  at.remote.hurry = () => void setImmediate(() => at.server.makeDurable());
  const ino = await at.make("file");
  const handle = await at.open(ino);
  await at.vfs.syncAll();
  const statistics = at.remote.statistics.bind(at.remote);
  at.remote.statistics = async () => {
    const answer = await statistics();
    await at.change(ino, { mode: 0o600 });
    return answer;
  };
  await expect(at.write(handle, 0, new Uint8Array(1 << 17))).rejects.toMatchObject({ code: "NO_SPACE" });
});
