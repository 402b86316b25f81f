/** All that a tenant causes counts for it, on a real engine with two shards. */
import { setImmediate } from "node:timers/promises";
import { CfsError, rootInode, silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { mustFitTenantQuota } from "@cfs/engine";
import { EngineBed } from "@cfs/engine/testing";
import type { Account, Amount } from "@cfs/namespace";
import { CachedVfs, inodeIn, restore, viewSource } from "@cfs/vfs";
import { expect, onTestFinished, test } from "vitest";
import { PathShell } from "../sim/mount/path-shell.ts";
import { root } from "./fixture.ts";

const kibi = 1024;
const limitOf = (hard = 0) => ({ hard, soft: 0, overSinceSec: 0 });

/** The tenants a and b, and the ordinary directory c. */
async function start() {
  const bed = await EngineBed.start({ driveCount: 1, shardCount: 2 });
  const { engine } = bed;
  const remote = await bed.connect();
  const vfs = new CachedVfs({ remote, clock: systemClock(), logger: silentLogger });
  onTestFinished(() => vfs.close().then(() => bed[Symbol.asyncDispose]()));
  const shell = new PathShell(vfs);
  const flush = () => engine.snapshots.flushMounts();
  const inoOf = async (path: string) => (path === "" ? rootInode : (await flush().then(() => shell.stat(path))).ino);
  for (const name of ["a", "b", "c"]) await shell.mkdir(name);
  for (const name of ["a", "b"]) {
    const limits = { bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };
    const tenant = { id: name.repeat(32), name, root: await inoOf(name), path: `/${name}`, createdSec: 1, ...limits };
    await engine.trees.make(tenant.root, tenant.path, "tenant");
    await engine.trees.whenCounted(tenant.root);
    await bed.run({ type: "changeTrust", nowSec: 1, change: { kind: "addTenant", tenant } });
  }
  const accountOf = async (path: string): Promise<Account> => ({ kind: "directory", id: await inoOf(path) });
  return {
    engine,
    vfs,
    shell,
    inoOf,
    accountOf,
    usedBytes: async (path: string) => (await engine.quotas.usageOf(await inoOf(path))).bytes,
    setXattr: async (ino: InodeNumber, name: string, bytes: number | null) =>
      vfs.setXattr(ino, name, bytes === null ? null : new Uint8Array(bytes), 0, false, { ...root, pid: 7 }),
    async quota(path: string, { bytes, inodes }: Partial<Amount>) {
      const account = await accountOf(path);
      await engine.quotas.set(account, `/${path}`, () => ({ ...account, bytes: limitOf(bytes), inodes: limitOf(inodes), graceSec: 0 }));
      await engine.trees.whenCounted(account.id as InodeNumber);
      await flush();
    },
    async snapshot(path: string) {
      const top = { root: await inoOf(path), path: `/${path}` };
      return (await engine.snapshots.create({ name: "s" as Name, isScheduled: false }, async () => top)).snapshot.cut;
    },
    async restore(cut: number, path: string) {
      const source = viewSource(vfs.liveTree, remote, cut);
      const { signal } = new AbortController();
      const options = { tree: vfs.liveTree, source, caller: root, signal, turn: () => setImmediate(), onProgress: () => undefined };
      return restore(options, await inodeIn(source, await inoOf(path)), async () => undefined);
    },
  };
}

async function countUntilQuota(step: (count: number) => unknown): Promise<number> {
  let count = 0;
  try {
    for (; count < 500; count++) await step(count);
  } catch (reason) {
    expect(CfsError.from(reason).code).toBe("QUOTA");
  }
  return count;
}

test.each(["", "a"])("a restore of /%s spares the folders of a tenant's gateways, and no folder of a user", async (top) => {
  const bed = await start();
  await bed.shell.mkdir("a/in");
  await bed.quota("a/in", { inodes: 99 });
  const folders = ["a/.volumes", "a/.nfs-stores", "a/in/.volumes"];
  for (const folder of folders) await bed.shell.mkdir(folder).then(() => bed.shell.write(`${folder}/f`, "old"));
  const cut = await bed.snapshot("");
  await bed.shell.mkdir("a/.nfs-gateways");
  for (const folder of [...folders, "a/.nfs-gateways"]) await bed.shell.write(`${folder}/f`, "new");
  expect((await bed.restore(cut, top)).problems).toEqual([]);
  await expect(bed.restore(cut, "a/.volumes")).rejects.toThrow("/a/.volumes belongs to cfs");
  expect(await bed.shell.tree()).toMatchObject({
    "a/.volumes/f": "new",
    "a/.nfs-stores/f": "new",
    "a/.nfs-gateways/f": "new",
    "a/in/.volumes/f": "old",
  });
});

test.each([
  ["user.", 65_536],
  ["trusted.cfs.", 2000],
])("attributes %s* of %i bytes use up a quota, and give it back", async (prefix, bytes) => {
  const bed = await start();
  await bed.quota("a", { bytes: 200 * kibi });
  for (const path of ["a/f", "a/g"]) await bed.shell.write(path, "");
  const [ino, other] = [await bed.inoOf("a/f"), await bed.inoOf("a/g")];
  const count = await countUntilQuota((at) => bed.setXattr(ino, prefix + at, bytes));
  expect(count).toBe(bytes === 2000 ? 102 : 3);
  await bed.setXattr(ino, `${prefix}0`, bytes);
  await bed.setXattr(other, "user.small", 4000);
  for (let at = 0; at < count; at++) await bed.setXattr(ino, prefix + at, null);
  expect(await bed.usedBytes("a")).toBe(0);
});

test("the names of one file use up a quota", async () => {
  const bed = await start();
  await bed.quota("a", { bytes: kibi });
  await bed.shell.write("a/f", "");
  const [ino, parent] = [await bed.inoOf("a/f"), await bed.inoOf("a")];
  expect(await countUntilQuota((at) => bed.vfs.link(ino, parent, `l${at}` as Name, root))).toBe(63 + 4);
  await bed.shell.remove("a/l0");
  expect(await bed.usedBytes("a")).toBe(768);
});

test("attributes that only a snapshot holds count against further snapshots of that tenant alone", async () => {
  const bed = await start();
  for (const name of ["a", "b"]) await bed.quota(name, { bytes: 100 * kibi });
  await bed.shell.mkdir("a/in");
  const ino = await bed.inoOf("a/in");
  await bed.setXattr(ino, "user.x", 60_000);
  await bed.snapshot("a");
  await bed.setXattr(ino, "user.x", 60_001);
  await bed.vfs.whenDurable();
  await bed.engine.heldSpace.everywhere(60_000);
  await expect(mustFitTenantQuota(bed.engine, ino)).rejects.toThrow("the tenant a has");
  for (const path of ["", "b"]) await mustFitTenantQuota(bed.engine, await bed.inoOf(path));
});

test.each([
  ["a", { bytes: 24 * kibi }, "low", 3],
  ["a", { inodes: 5 }, "low", 4],
  ["c", { bytes: 24 * kibi }, "short", 3],
  ["a", { bytes: 80 * kibi }, "short", 10],
  ["a", {}, "low", 10],
  ["a", {}, "short", 1],
] as const)("/%s with the quota %j pays for %s space down to %i entries", async (path, limits, pressure, keptCount) => {
  const bed = await start();
  const { trash } = bed.engine;
  const events: string[] = [];
  trash.excess.onEarlyPurge = (text) => events.push(text);
  await trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]);
  await bed.quota(path, limits);
  const files = ["b/thesis", ...Array.from({ length: 10 }, (_, at) => `${path}/${at}`)];
  for (const file of files) await bed.shell.write(file, "x".repeat(8 * kibi)).then(() => bed.shell.remove(file));
  await expect.poll(() => bed.usedBytes(path), { timeout: 60_000 }).toBe(0);
  await trash.whenJudged();
  await trash.excess.takeBack(2 ** 30, pressure);
  const { entries } = await trash.answer({ action: "list", caller: root, path: "", parent: await bed.inoOf(path), after: null });
  expect(entries).toHaveLength(keptCount);
  expect(await trash.excess.shareOf(await bed.accountOf("b"))).toEqual({ entryCount: 1, heldBytes: 8 * kibi });
  expect(events).toEqual(keptCount === 10 ? [] : [expect.stringContaining(`/${path} `)]);
});
