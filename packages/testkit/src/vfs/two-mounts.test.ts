/** Two mounts of one server at the same time: nobody waits for ever, and both see everything. */
import { setImmediate } from "node:timers/promises";
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Invalidation } from "@cfs/vfs";
import { expect, test } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { Mounted, newDirectory, root, whileTimePasses, withTwo } from "./fixture.ts";

test("both make files in one directory at the same time", async () => {
  const server = new MemoryServer();
  const mounts = [new Mounted({ server }), new Mounted({ server })];
  const make = async (mount: Mounted, at: number): Promise<void> => {
    for (let number = 0; number < 50; number++) await mount.make(`${at}-${number}`);
  };
  const see = async (mount: Mounted): Promise<void> => {
    expect(await mount.list()).toHaveLength(102);
    expect((await mount.vfs.lookup(rootInode, "0-7" as Name, root)).attributes.kind).toBe("file");
  };
  await whileTimePasses(
    mounts,
    Promise.all(mounts.map(make)).then(() => undefined),
  );
  for (const mount of mounts) await whileTimePasses(mounts, see(mount));
});

test("read a file that both use past the kernel, which may know an old size of it", async () => {
  const server = new MemoryServer();
  const [one, other] = [new Mounted({ server }), new Mounted({ server })];
  const open = async (): Promise<void> => {
    const ino = await one.make("shared");
    expect(await one.vfs.open(ino, 0, root)).toMatchObject({ direct: false });
    await other.make("its neighbour");
    expect(await one.vfs.open(ino, 0, root)).toMatchObject({ direct: false });
    await other.change(ino, { mode: 0o600 });
    expect(await one.vfs.open(ino, 0, root)).toMatchObject({ direct: true });
  };
  await whileTimePasses([one, other], open());
});

test.each(["recall", "lost session"])("the kernel forgets the root, which it never looks up: %s", (cause) =>
  withTwo(async (one, other) => {
    const forgotten: Invalidation[] = [];
    one.vfs.onInvalidate = (what, done) => {
      forgotten.push(what);
      done?.();
    };
    await one.attributes(rootInode);
    await (cause === "recall" ? other.change(rootInode, { mode: 0o700 }) : one.server.loseSession(one.remote, cause));
    expect(forgotten).toContainEqual(expect.objectContaining({ ino: rootInode }));
  }),
);

test("reads that always overlap do not keep a file from another mount", () =>
  withTwo(async (one, other) => {
    const ino = await one.make("file");
    const handle = await one.open(ino);
    await one.write(handle, 0, new Uint8Array(8192));
    const read = one.remote.read.bind(one.remote);
    const gates: (() => void)[] = [];
    one.remote.read = (...range) => new Promise<void>((resolve) => gates.push(resolve)).then(() => read(...range));
    const calls: Promise<unknown>[] = [one.read(handle, 0, 10)];
    let isChanged = false;
    calls.push(other.change(ino, { mode: 0o600 }).then(() => (isChanged = true)));
    for (let round = 0; round < 200; round++) {
      calls.push(one.read(handle, 0, 10));
      while (gates.length > 1) gates.shift()?.();
      await setImmediate();
    }
    expect(isChanged).toBe(true);
    one.remote.read = read;
    for (const open of gates) open();
    await Promise.all(calls);
  }));

test("a listing that begins again shows a new name, although it comes from pages", () =>
  withTwo(async (one, other) => {
    for (const name of ["a", "b", "c"]) await other.make(name, newDirectory);
    await one.make("first");
    const { handle } = await one.vfs.openDirectory(rootInode, 0, root);
    await one.vfs.readDirectory(handle, 0, true, () => true);
    for (let number = 0; number < 10; number++) await one.make(`new ${number}`);
    let count = 0;
    await one.vfs.readDirectory(handle, 0, true, () => ++count > 0);
    expect(count).toBe(16);
  }));

test("an answer that comes in the last moment of a lease is not kept", async () => {
  for (let ticks = 0; ticks < 12; ticks++)
    await withTwo(async (one, other) => {
      const ino = await other.make("file");
      await one.change(rootInode, { mode: 0o755 });
      await one.vfs.syncAll();
      const { remote } = one;
      const [fetchInode, recalled] = [remote.fetchInode.bind(remote), Promise.withResolvers<void>()];
      const recall = remote.recalled.bind(remote);
      remote.recalled = (lease) => {
        if (lease.kind === undefined) recalled.resolve();
        recall(lease);
      };
      let changed: Promise<unknown> = Promise.resolve();
      remote.fetchInode = async (...what) => {
        remote.fetchInode = fetchInode;
        const inode = await fetchInode(...what);
        changed = other.change(ino, { mode: 0o600 });
        await recalled.promise;
        for (let tick = 0; tick < ticks; tick++) await Promise.resolve();
        return inode;
      };
      await one.attributes(ino);
      await changed;
      expect((await one.attributes(ino)).mode).toBe(0o600);
    });
});

test.each(["reads the attributes", "sets the access time"])("lazytime: fsync after another mount %s", (action) =>
  withTwo(
    async (one, other) => {
      const ino = await one.make("file");
      const handle = await one.open(ino);
      await one.write(handle, 0, "text");
      await one.read(handle, 0, 4);
      let { atime } = await one.attributes(ino);
      if (action === "reads the attributes") await other.attributes(ino);
      else await other.change(ino, { atime: (atime = { sec: 5, nsec: 0 }) });
      expect((await one.attributes(ino)).atime).toEqual(atime);
      await one.vfs.sync(handle, false);
      expect((await other.attributes(ino)).atime).toEqual(atime);
    },
    { atime: "strict", hasLazyAtimes: true },
  ),
);
