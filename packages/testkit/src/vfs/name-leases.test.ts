/** Mounts that share a directory, and lease single names in it. */
import { CfsError, isNameKey, rootInode, slotOfKey } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { nameKeyOf } from "@cfs/namespace";
import type { CachedVfsSettings } from "@cfs/vfs";
import { expect, test } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { Simulation } from "../sim/engine/simulation.ts";
import { ada, Mounted, newDirectory, newFile, root, turn, whileTimePasses } from "./fixture.ts";

type Work = (directory: InodeNumber, one: Mounted, other: Mounted, third: Mounted) => Promise<void>;

/** The first two mounts share the directory, which is empty. */
function sharing(work: Work, settings: CachedVfsSettings = {}): Promise<void> {
  const [server, clock] = [new MemoryServer(), new ManualClock()];
  const [one, other, third] = [0, 1, 2].map(() => new Mounted({ server, clock, settings })) as [Mounted, Mounted, Mounted];
  server.sharing.leases.nowMs = () => clock.monotonicMs();
  const run = async (): Promise<void> => {
    const directory = await one.make("all", { ...newDirectory, mode: 0o777 });
    await meet(directory, one, other);
    expect([one, other].map(({ vfs }) => vfs.leases.isShared(directory))).toEqual([true, true]);
    await work(directory, one, other, third);
    for (const { vfs } of [one, other, third]) await vfs.syncAll();
  };
  return whileTimePasses([one], run());
}

async function meet(directory: InodeNumber, one: Mounted, other: Mounted): Promise<void> {
  for (const mount of [other, one, other, one]) {
    await mount.make("meeting", newFile, directory);
    await mount.vfs.unlink(directory, "meeting" as Name, root);
  }
}

async function codeOf(call: () => unknown): Promise<string> {
  try {
    await call();
    return "done";
  } catch (reason) {
    if (reason instanceof CfsError) return reason.code;
    throw reason;
  }
}

/** The mount has answered the mkdir, and the server gets it only some turns later. */
async function makeUnsent(mount: Mounted, directory: InodeNumber, name: string): Promise<void> {
  expect(await codeOf(() => mount.lookup(name, directory))).toBe("NOT_FOUND");
  mount.remote.pause();
  await mount.make(name, newDirectory, directory);
  mount.clock.after(20, () => mount.remote.resume());
}

const collectors: Record<string, (mount: Mounted, directory: InodeNumber) => Promise<void>> = {
  lookup: async (mount, directory) => expect(await codeOf(() => mount.lookup("new", directory))).toBe("done"),
  create: async (mount, directory) => expect(await codeOf(() => mount.make("new", newFile, directory))).toBe("EXISTS"),
  stat: async (mount, directory) => expect((await mount.attributes(directory)).nlink).toBe(3),
  "stat by name": async (mount) => expect((await mount.lookup("all")).attributes.nlink).toBe(3),
  listing: async (mount, directory) => expect(await mount.list(directory)).toHaveLength(3),
  "listing above": async (mount) => expect((await mount.list(rootInode, true)).at(-1)?.entry?.attributes.nlink).not.toBe(2),
  rmdir: async ({ vfs }) => expect(await codeOf(() => vfs.removeDirectory(rootInode, "all" as Name, root))).toBe("NOT_EMPTY"),
};

test.each(Object.entries(collectors))("%s sees a name that another mount has not sent yet", (_, check) =>
  sharing(async (directory, one, other, third) => {
    await third.vfs.access(directory, 1, root);
    await makeUnsent(one, directory, "new");
    expect(third.vfs.leases.isShared(directory)).toBe(true);
    await Promise.all([check(third, directory), check(other, directory)]);
  }),
);

test("a check of a path and other names wait for no other mount, and the kernel keeps nothing", () =>
  sharing(async (directory, one, other) => {
    await other.vfs.lookup(rootInode, "all" as Name, root, "path");
    one.remote.pause();
    const entries = [
      await other.vfs.lookup(rootInode, "all" as Name, root, "path"),
      await other.vfs.getAttributes(directory, true, () => true),
    ];
    for (const { validity } of entries) expect(validity).toEqual({ attributesMs: 0, entryMs: 0 });
    expect(other.vfs.missingNameMs(directory)).toBe(0);
    await other.make("own", newFile, directory);
    one.remote.resume();
  }));

test.each([
  ["the name of a shared directory", false],
  ["all of a directory that is only read now", true],
])("the kernel keeps %s under a steady lease, and forgets it before a rename", (_, isCollected) =>
  sharing(async (directory, one, other) => {
    const cached = async (): Promise<boolean[]> => {
      const { validity } = await other.vfs.lookup(rootInode, "all" as Name, root, "path");
      return [validity.entryMs > 0, validity.attributesMs > 0];
    };
    if (isCollected) await Promise.all([one.attributes(directory), other.attributes(directory)]);
    expect(await cached()).toEqual([false, false]);
    other.clock.advance(100);
    expect(await cached()).toEqual([true, isCollected]);
    expect(other.vfs.missingNameMs(directory)).toBe(0);
    const forgotten: unknown[] = [];
    other.vfs.onInvalidate = (what, done) => {
      forgotten.push(what);
      done?.();
    };
    await one.vfs.rename(rootInode, "all" as Name, rootInode, "moved" as Name, 0, root);
    expect(forgotten).toContainEqual({ kind: "namesOf", ino: directory });
  }),
);

test("an fsync of a directory that was opened before covers the names of other mounts", () =>
  sharing(async (directory, one, other) => {
    const { handle } = await other.vfs.openDirectory(directory, 0, root);
    await meet(directory, one, other);
    await one.vfs.syncAll();
    const durableSeq = one.server.durableSeqOf(one.remote.clientId);
    await makeUnsent(one, directory, "part");
    await other.make("manifest", newFile, directory);
    expect(one.server.durableSeqOf(one.remote.clientId)).toBe(durableSeq);
    await other.vfs.syncDirectory(handle);
    expect(one.server.durableSeqOf(one.remote.clientId)).toBeGreaterThan(durableSeq);
  }));

test("new rights count at once for a name that a mount has leased before", () =>
  sharing(async (directory, one, other) => {
    await codeOf(() => one.lookup("new", directory));
    await other.change(directory, { mode: 0o755 });
    expect(await codeOf(() => one.make("new", newFile, directory, ada))).toBe("ACCESS_DENIED");
  }));

test("a leased name is not known any more after an older mount has had the directory", () =>
  sharing(async (directory, one, _, third) => {
    third.remote.sharesWork = false;
    await codeOf(() => one.lookup("new", directory));
    await third.make("new", newFile, directory);
    expect(await codeOf(() => one.make("new", newFile, directory))).toBe("EXISTS");
    expect(one.vfs.leases.isShared(directory)).toBe(true);
  }));

test("a mount can remove more subdirectories than it has counted", () =>
  sharing(async (directory, one, other) => {
    for (const name of "abcd") await one.make(name, newDirectory, directory);
    for (const name of "abcd") await other.vfs.removeDirectory(directory, name as Name, root);
    await other.make("new", newFile, directory);
    expect((await other.attributes(directory)).nlink).toBe(2);
  }));

test("a change that arrives after a later one does not turn the times back", () =>
  sharing(async (directory, one, other) => {
    await makeUnsent(one, directory, "early");
    one.clock.advance(10);
    const { birth } = await other.attributes(await other.make("late", newFile, directory));
    const time = { sec: birth.sec, nsec: birth.nsec + 1_000 };
    expect(await other.attributes(directory)).toMatchObject({ mtime: time, ctime: time });
  }));

test("two names with one key stay two names", () =>
  sharing(async (directory, one, other) => {
    const byKey = new Map<number, Name>();
    let name = "0" as Name;
    for (; !byKey.has(nameKeyOf(directory, name)); name = `${byKey.size}` as Name) byKey.set(nameKeyOf(directory, name), name);
    const twin = byKey.get(nameKeyOf(directory, name)) as Name;
    const ino = await one.make(name, newFile, directory);
    await other.vfs.rename(directory, name, directory, twin, 1, root);
    expect((await one.lookup(twin, directory)).attributes.ino).toBe(ino);
    expect(await codeOf(() => one.lookup(name, directory))).toBe("NOT_FOUND");
  }));

test("an idle mount gives all back, and the last writer stops asking", () =>
  sharing(async (directory, one, other) => {
    for (let at = 0; at < 200; at++) {
      await one.make(`slow ${at}`, newFile, directory);
      one.clock.advance(10);
      await turn();
    }
    expect(other.vfs.leases.heldIn(slotOfKey(directory)).filter(({ key }) => key === directory || isNameKey(key))).toEqual([]);
    const { callCount } = one.remote;
    for (let at = 0; at < 100; at++) await one.make(`fast ${at}`, newFile, directory);
    expect(one.remote.callCount).toBe(callCount);
  }));

test("a mount that needs the times after each change takes the whole directory", () =>
  sharing(async (directory, one, other) => {
    for (let at = 0; at < 5; at++) {
      await one.attributes(directory);
      await other.make(`other ${at}`, newFile, directory);
      await one.make(`one ${at}`, newFile, directory);
    }
    expect(one.vfs.leases.mayChange(directory)).toBe(true);
  }));

test.each([1, 2, 3, 4])("calls on the same names all end, and the server refuses none: seed %i", (seed) =>
  sharing(
    async (top, ...mounts) => {
      const { random } = new Simulation({ seed });
      const directories = [top, await mounts[0].make("below", newDirectory, top)];
      const place = (): [InodeNumber, Name] => [random.pick(directories), `${random.below(5)}` as Name];
      let entryCount = 1;
      const program = async (mount: Mounted): Promise<void> => {
        const { vfs } = mount;
        const usual: [number, () => unknown][] = [
          [1, () => vfs.makeNode(...place(), random.pick([newFile, newDirectory]), root)],
          [-1, () => vfs.unlink(...place(), root)],
          [-1, () => vfs.removeDirectory(...place(), root)],
          [0, () => vfs.rename(...place(), ...place(), random.pick([1, 2]), root)],
          [0, () => vfs.lookup(...place(), root, "path")],
          [0, () => vfs.getXattr(top, "user.note")],
        ];
        const rare = [() => mount.list(random.pick(directories), true), () => mount.change(random.pick(directories), { mode: 0o777 })];
        for (let count = 0; count < 60; count++) {
          const [added, call] = random.chance(0.02) ? [0, random.pick(rare)] : random.pick(usual);
          const code = await codeOf(call);
          expect(["done", "EXISTS", "NOT_FOUND", "IS_DIRECTORY", "NOT_DIRECTORY"]).toContain(code);
          if (code === "done") entryCount += added;
          await turn();
        }
      };
      await mounts[0].vfs.setXattr(top, "user.note", Buffer.from("x"), 0, false, root);
      mounts[2].remote.sharesWork = seed > 1;
      await Promise.all([...mounts, ...mounts, ...mounts].map(program));
      for (const mount of mounts)
        expect((await Promise.all(directories.map((ino) => mount.list(ino)))).flat()).toHaveLength(entryCount + 4);
    },
    seed % 2 === 0 ? { cache: { inodes: 12 } } : {},
  ),
);
