/** What is answered early, what waits, and how trouble after an early answer is told. */
import { describe, expect, test, vi } from "vitest";
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { Mounted, newDirectory, newFile, root, turn } from "./fixture.ts";

const noSpace = 28;
const lost = /session with the server has ended/;

async function isDone(promise: unknown): Promise<boolean> {
  let done = false;
  const finish = (): void => {
    done = true;
  };
  Promise.resolve(promise).then(finish, finish);
  await turn();
  await turn();
  return done;
}

describe("durability", () => {
  test("changes are answered at once, without the server", async () => {
    const at = new Mounted();
    await at.make("first");
    at.remote.pause();
    const made = at.vfs.create(rootInode, "second" as Name, newFile, 2, root);
    expect(made).not.toBeInstanceOf(Promise);
    if (made instanceof Promise) return;
    expect(at.vfs.write(made.file.handle, 0, Buffer.from("hello"), { killSetId: false, fromPageCache: false })).toBe(5);
    expect(at.vfs.rename(rootInode, "second" as Name, rootInode, "third" as Name, 0, root)).toBeUndefined();
    expect(at.vfs.lookup(rootInode, "third" as Name, root)).not.toBeInstanceOf(Promise);
    expect(() => at.vfs.lookup(rootInode, "second" as Name, root)).toThrow("NOT_FOUND");
  });

  test("unlinks across shards are not broken up by reaps, and only so many are on their way", async () => {
    const at = new Mounted({ serverOptions: { placement: { shardCount: 2, isScattered: true } } });
    const other = await at.make("other", newDirectory);
    const names = Array.from({ length: 200 }, (_, index) => `file${index}` as Name);
    for (const name of names) {
      at.vfs.forget(await at.make(name), 1);
      await at.vfs.rename(rootInode, name, other, name, 0, root);
    }
    await at.vfs.syncAll();
    at.remote.pause();
    const submit = vi.spyOn(at.remote, "submit");
    const unlinked = names.map((name) => at.vfs.unlink(other, name, root));
    expect(unlinked.findIndex((result) => result instanceof Promise)).toBe(128);
    expect(submit.mock.calls.map(([, { type }]) => type)).toEqual(names.map(() => "unlink"));
    at.remote.resume();
    await expect.poll(() => submit.mock.calls.filter(([, { type }]) => type === "reap").length).toBe(names.length);
  });

  test("sync waits until everything is durable, and is free when it is", async () => {
    const at = new Mounted({ serverOptions: { isDurableAtOnce: false } });
    const handle = await at.open(await at.make("file"));
    await at.write(handle, 0, "data");
    const syncing = at.vfs.sync(handle, false);
    expect(await isDone(syncing)).toBe(false);
    at.server.makeDurable();
    await syncing;
    expect(at.vfs.sync(handle, false)).toBeUndefined();
    expect(at.vfs.flush(handle, "")).toBeUndefined();
  });

  test("sync waits for what was done before it, also to other files", async () => {
    const at = new Mounted({ serverOptions: { isDurableAtOnce: false } });
    const quiet = await at.open(await at.make("quiet"));
    await turn();
    at.server.makeDurable();
    await at.write(await at.open(await at.make("busy")), 0, "data");
    const syncing = at.vfs.sync(quiet, false);
    expect(await isDone(syncing)).toBe(false);
    at.server.makeDurable();
    await syncing;
  });

  test("whenDurable resolves when all that was answered is durable, and is free when it is", async () => {
    const at = new Mounted({ serverOptions: { isDurableAtOnce: false } });
    await at.make("file");
    const waiting = at.vfs.whenDurable();
    expect(await isDone(waiting)).toBe(false);
    at.server.makeDurable();
    await waiting;
    expect(at.vfs.whenDurable()).toBeUndefined();
  });

  test("writers wait while too much is on its way", async () => {
    const at = new Mounted({ serverOptions: { isDurableAtOnce: false }, settings: { writeBytesMax: 1 << 20 } });
    const handle = await at.open(await at.make("file"));
    const writing = at.write(handle, 0, Buffer.alloc(1 << 20));
    expect(await isDone(writing)).toBe(false);
    at.server.makeDurable();
    expect(await writing).toBe(1 << 20);
    expect(at.vfs.holdings.undurableBytes).toBe(0);
  });

  test("a crash that loses what was not durable is not noticed", async () => {
    const at = new Mounted({ serverOptions: { isDurableAtOnce: false } });
    const handle = await at.open(await at.make("file"));
    await at.write(handle, 0, Buffer.alloc(10_000, 5));
    await turn();
    at.server.crash();
    expect((await at.read(handle, 0, 20_000)).equals(Buffer.alloc(10_000, 5))).toBe(true);
    const syncing = Promise.resolve(at.vfs.syncAll());
    await turn();
    at.server.makeDurable();
    await syncing;
    at.server.crash();
    expect((await at.read(handle, 0, 20_000)).length).toBe(10_000);
    expect(at.server.divergences).toEqual([]);
  });

  test("no space is told by the write while it can be", async () => {
    const at = new Mounted({ serverOptions: { capacityBytes: 100_000 } });
    const handle = await at.open(await at.make("file"));
    await at.write(handle, 0, Buffer.alloc(60_000));
    await expect(at.write(handle, 60_000, Buffer.alloc(60_000))).rejects.toMatchObject({ code: "NO_SPACE" });
    expect((await at.attributes(await at.lookup("file").then((entry) => entry.attributes.ino))).sizeBytes).toBe(60_000);
    await at.change((await at.lookup("file")).attributes.ino, { sizeBytes: 0 });
    expect(await at.write(handle, 0, Buffer.alloc(60_000))).toBe(60_000);
    await at.vfs.sync(handle, false);
  });

  test("what fallocate has set aside can be written when nothing else is left, and by nobody else", async () => {
    // Whole blocks: the server reports its free space in them.
    const halfBytes = 25 * 4096;
    const at = new Mounted({ serverOptions: { capacityBytes: 2 * halfBytes } });
    const [promised, other] = [await at.open(await at.make("promised")), await at.open(await at.make("other"))];
    await at.vfs.allocate(promised, 0, 0, halfBytes, root);
    await at.write(other, 0, Buffer.alloc(halfBytes));
    await expect(at.write(other, halfBytes, Buffer.alloc(10_000))).rejects.toMatchObject({ code: "NO_SPACE" });
    expect(await at.write(promised, 50_000, Buffer.alloc(50_000))).toBe(50_000);
    expect(await at.write(promised, 0, Buffer.alloc(50_000))).toBe(50_000);
    await expect(at.write(promised, halfBytes - 1_000, Buffer.alloc(10_000))).rejects.toMatchObject({ code: "NO_SPACE" });
    await at.vfs.sync(promised, false);
    expect(at.server.divergences).toEqual([]);
  });

  test("space that is only on its way to being taken is counted, and waited for", async () => {
    const at = new Mounted({ serverOptions: { capacityBytes: 100_000, isDurableAtOnce: false } });
    at.server.makeDurable();
    const handle = await at.open(await at.make("file"));
    at.server.makeDurable();
    await at.write(handle, 0, Buffer.alloc(60_000));
    // Over the same bytes again: the server will need no more, but we cannot know before it has told.
    const writing = at.write(handle, 0, Buffer.alloc(60_000));
    expect(await isDone(writing)).toBe(false);
    at.server.makeDurable();
    await expect(writing).rejects.toMatchObject({ code: "NO_SPACE" });
  });

  test("a refused write is told to each open handle once, and the inode is what the server holds", async () => {
    const at = new Mounted();
    const ino = await at.make("file");
    const [a, b] = [await at.open(ino), await at.open(ino)];
    await at.write(a, 0, "kept");
    await at.vfs.sync(a, false);
    at.server.refuse = (command) => (command.type === "write" ? noSpace : 0);
    await at.write(a, 4, "refused");
    await expect((async () => at.vfs.sync(a, false))()).rejects.toMatchObject({ code: "NO_SPACE" });
    expect((await at.attributes(ino)).sizeBytes).toBe(4);
    expect((await at.read(a, 0, 100)).toString()).toBe("kept");
    await at.vfs.sync(a, false);
    expect(() => at.vfs.flush(b, "")).toThrow("NO_SPACE");
    expect(at.vfs.flush(b, "")).toBeUndefined();
    await expect(at.vfs.syncAll()).rejects.toMatchObject({ code: "NO_SPACE" });
    await at.vfs.syncAll();
  });

  test("the kernel keeps its names after a refused write, and forgets them after a refused unlink", async () => {
    const at = new Mounted();
    const handle = await at.open(await at.make("file"));
    const told: string[] = [];
    at.vfs.onInvalidate = ({ kind }) => void told.push(kind);
    at.server.refuse = () => noSpace;
    await at.write(handle, 0, "refused");
    await expect(at.vfs.syncAll()).rejects.toMatchObject({ code: "NO_SPACE" });
    expect(told).not.toContain("names");
    await at.vfs.unlink(rootInode, "file" as Name, root);
    await expect(at.vfs.syncAll()).rejects.toMatchObject({ code: "NO_SPACE" });
    expect(told).toContain("names");
  });

  test("a refused create is forgotten", async () => {
    const at = new Mounted();
    await at.make("first");
    at.server.refuse = (command) => (command.type === "makeNode" ? noSpace : 0);
    const ino = await at.make("second");
    await expect(at.vfs.syncAll()).rejects.toMatchObject({ code: "NO_SPACE" });
    await expect(at.lookup("second")).rejects.toMatchObject({ code: "NOT_FOUND" });
    await expect(at.attributes(ino)).rejects.toMatchObject({ code: "STALE_HANDLE" });
  });

  test("a lost session: errors on open files, the kernel is told, and the file system is what was durable", async () => {
    const at = new Mounted({ serverOptions: { isDurableAtOnce: false } });
    const ino = await at.make("old");
    await turn();
    at.server.makeDurable();
    const handle = await at.open(ino);
    await at.lookup("old");
    at.remote.pause();
    await at.make("new");
    await at.write(handle, 0, "lost");
    const untouched = await at.make("closed");
    const syncing = Promise.resolve(at.vfs.sync(handle, false));
    const told: string[] = [];
    at.vfs.onInvalidate = (what, done) => {
      told.push("ino" in what ? `${what.kind} ${what.ino}` : what.kind);
      done?.();
    };
    syncing.catch(() => {});
    await at.server.loseSession(at.remote, "fenced");
    await expect(syncing).rejects.toThrow(lost);
    at.remote.resume();
    expect(() => at.vfs.flush(handle, "")).not.toThrow();
    await expect(at.attributes(untouched)).rejects.toMatchObject({ code: "STALE_HANDLE" });
    expect((await at.read(handle, 0, 10)).length, "what was written is gone").toBe(0);
    expect(told).toContain(`namesOf ${ino}`);
    expect(told).toContain(`inode ${ino}`);
    expect((await at.lookup("old")).attributes.ino).toBe(ino);
    await expect(at.lookup("new")).rejects.toMatchObject({ code: "NOT_FOUND" });
    await at.make("new");
    const closing = at.vfs.syncAll();
    await turn();
    at.server.makeDurable();
    await expect(closing).rejects.toThrow(lost);
    expect(at.server.divergences).toEqual([]);
  });

  test("close reaps what was unlinked and only held open here, and everything is durable", async () => {
    const at = new Mounted();
    const ino = await at.make("file");
    const handle = await at.open(ino);
    await at.vfs.unlink(rootInode, "file" as Name, root);
    await at.write(handle, 0, "still here");
    expect((await at.read(handle, 0, 100)).toString()).toBe("still here");
    expect(at.server.stateOf(ino).inode(ino)).not.toBeNull();
    await at.vfs.close();
    await at.vfs.close();
    expect(at.server.stateOf(ino).inode(ino)).toBeNull();
    expect(at.vfs.holdings.undurableBytes).toBe(0);
  });

  test("an unlinked inode goes with the last of its handles and lookups", async () => {
    const at = new Mounted();
    const ino = await at.make("file");
    const handle = await at.open(ino);
    await at.vfs.unlink(rootInode, "file" as Name, root);
    await at.vfs.release(handle);
    await at.vfs.syncAll();
    expect(at.server.stateOf(ino).inode(ino)).not.toBeNull();
    at.vfs.forget(ino, 1);
    await at.vfs.syncAll();
    expect(at.server.stateOf(ino).inode(ino)).toBeNull();
  });
});

test("fsync reports a lost write also if the leases ended before the session did", async () => {
  const at = new Mounted();
  const [handle, other] = [await at.open(await at.make("file")), await at.open(await at.make("other"))];
  await at.vfs.syncAll();
  at.remote.pause();
  await at.write(handle, 0, "lost");
  at.remote.listener?.onLeasesExpired();
  await at.server.loseSession(at.remote, "cut off");
  at.remote.resume();
  await expect(async () => at.vfs.sync(handle, false)).rejects.toThrow("cut off");
  await at.vfs.sync(other, false);
});
