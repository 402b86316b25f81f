/** Quotas between real sessions and a real engine: limits, borders, and exact sums. */
import { CfsError, rootInode, silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { checkShards } from "@cfs/namespace";
import type { Account, Amount } from "@cfs/namespace";
import { CachedVfs } from "@cfs/vfs";
import type { Awaitable, Caller, NewNode } from "@cfs/vfs";
import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { ada, newDirectory, newFile, root } from "./fixture.ts";

const [kibi, mebi] = [1 << 10, 1 << 20];
const patient = { timeout: 60_000 };

async function codeOf(work: () => Awaitable<unknown>): Promise<string> {
  try {
    await work();
    return "ok";
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    return reason.code;
  }
}

class Mount implements AsyncDisposable {
  readonly vfs: CachedVfs;

  constructor(remote: Awaited<ReturnType<EngineBed["connect"]>>) {
    this.vfs = new CachedVfs({ remote, clock: systemClock(), logger: silentLogger });
  }

  async make(
    parent: InodeNumber,
    name: string,
    node: NewNode = { ...newDirectory, mode: 0o777 },
    caller: Caller = root,
  ): Promise<InodeNumber> {
    const { ino } = (await this.vfs.makeNode(parent, name as Name, node, caller)).attributes;
    this.vfs.forget(ino, 1);
    return ino;
  }

  async withFile<Result>(ino: InodeNumber, work: (handle: number) => Awaitable<Result>): Promise<Result> {
    const { handle } = await this.vfs.open(ino, 2, root);
    try {
      return await work(handle);
    } finally {
      await this.vfs.release(handle);
    }
  }

  write(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<string> {
    const options = { killSetId: false, fromPageCache: false };
    return codeOf(() => this.withFile(ino, (handle) => this.vfs.write(handle, offsetBytes, Buffer.alloc(lengthBytes, 1), options)));
  }

  copy(source: InodeNumber, target: InodeNumber, lengthBytes: number): Promise<string> {
    return codeOf(() =>
      this.withFile(source, (from) => this.withFile(target, (to) => this.vfs.copyRange(from, 0, to, 0, lengthBytes, root))),
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.vfs.close();
  }
}

const directory = (id: InodeNumber): Account => ({ kind: "directory", id });

async function setQuota({ engine }: EngineBed, account: Account, { bytes = 0, inodes = 0 }: Partial<Amount>): Promise<void> {
  const limitOf = (hard: number): { hard: number; soft: number; overSinceSec: number } => ({ hard, soft: 0, overSinceSec: 0 });
  await engine.snapshots.flushMounts();
  await engine.quotas.set(account, "/", () => ({ ...account, bytes: limitOf(bytes), inodes: limitOf(inodes), graceSec: 0 }));
  if (account.kind === "directory") await engine.trees.whenCounted(account.id as InodeNumber);
  await engine.snapshots.flushMounts();
}

async function usedBy({ engine }: EngineBed, account: Account): Promise<Amount | undefined> {
  await engine.snapshots.flushMounts();
  return (await engine.quotas.report([account]))[0]?.used;
}

test("the call that crosses a limit fails, and what needs no space still works", patient, async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 3 });
  await using mount = new Mount(await bed.connect());
  const { vfs } = mount;
  const team = await mount.make(rootInode, "team");
  const old = await mount.make(team, "old", newFile);
  await mount.write(old, 0, mebi);
  await setQuota(bed, directory(team), { bytes: 2 * mebi, inodes: 4 });
  const [sparse, clone] = [await mount.make(team, "sparse", newFile), await mount.make(team, "clone", newFile)];
  expect(await mount.write(sparse, 50 * mebi, mebi - 10)).toBe("ok");
  expect([await mount.write(old, mebi, 11), await mount.write(old, mebi, 10), await mount.write(clone, 0, 1)]).toEqual([
    "QUOTA",
    "ok",
    "QUOTA",
  ]);
  expect([await mount.write(sparse, 50 * mebi, kibi), await mount.write(sparse, 0, kibi)]).toEqual(["ok", "QUOTA"]);
  expect(await mount.copy(old, clone, mebi)).toBe("QUOTA");
  const tooFull = (bytes: number): Promise<Account | null> =>
    bed.engine.quotas.tooFullFor([{ kind: "user", id: 0 }, directory(team)], bytes);
  expect([await tooFull(0), await tooFull(1)]).toEqual([null, directory(team)]);
  expect(await codeOf(() => mount.withFile(clone, (handle) => vfs.allocate(handle, 0, 0, mebi, root)))).toBe("QUOTA");
  expect([await codeOf(() => mount.make(team, "more")), await codeOf(() => mount.make(team, "old"))]).toEqual(["QUOTA", "EXISTS"]);
  expect(await vfs.statistics(old)).toMatchObject({ blocks: 512, blocksAvailable: 0, files: 4, filesFree: 0 });
  expect((await vfs.statistics(rootInode)).blocks).toBeGreaterThan(512);

  expect(await codeOf(() => vfs.link(old, rootInode, "link" as Name, root))).toBe("CROSS_DEVICE");
  expect(await codeOf(() => vfs.rename(team, "old" as Name, rootInode, "out" as Name, 0, root))).toBe("CROSS_DEVICE");
  await vfs.rename(rootInode, "team" as Name, rootInode, "renamed" as Name, 0, root);

  await mount.withFile(old, async () => {
    await vfs.unlink(team, "old" as Name, root);
    expect(await mount.write(clone, 0, 1)).toBe("QUOTA");
  });
  expect(await mount.write(clone, 0, mebi)).toBe("ok");
  expect(await usedBy(bed, directory(team))).toEqual({ bytes: 2 * mebi - 10, inodes: 3 });

  await setQuota(bed, { kind: "user", id: ada.uid }, { bytes: mebi });
  await vfs.setAttributes(clone, { uid: ada.uid }, root);
  expect(await codeOf(() => vfs.setAttributes(sparse, { uid: ada.uid }, root))).toBe("QUOTA");
  await bed.engine.quotas.remove(directory(team));
  await bed.engine.snapshots.flushMounts();
  expect([await mount.write(sparse, 0, mebi), await mount.write(clone, mebi, 1)]).toEqual(["ok", "QUOTA"]);
  await vfs.link(clone, rootInode, "link" as Name, root);
  await vfs.syncAll();
  expect(await bed.check()).toEqual([]);
});

test("several mounts fill a quota, and exceed it by at most 1 %", patient, async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 3 });
  await using stack = new AsyncDisposableStack();
  const mounts = [0, 1, 2].map(async () => stack.use(new Mount(await bed.connect())));
  await setQuota(bed, directory(rootInode), { bytes: 8 * mebi });
  const fill = async (mount: Mount, at: number): Promise<string> => {
    const file = await mount.make(await mount.make(rootInode, `mount${at}`), "file", newFile);
    let code = "ok";
    for (let count = 0; code === "ok"; count++) code = await mount.write(file, count * 64 * kibi, 64 * kibi);
    return code;
  };
  expect(await Promise.all((await Promise.all(mounts)).map(fill))).toEqual(["QUOTA", "QUOTA", "QUOTA"]);
  const { bytes = 0 } = (await usedBy(bed, directory(rootInode))) ?? {};
  expect(bytes).toBeGreaterThanOrEqual(8 * mebi);
  expect(bytes).toBeLessThanOrEqual(1.01 * 8 * mebi);
});

test("the server refuses the growth of a mount that ignores a barred quota", patient, async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const remote = await bed.connect();
  Object.defineProperty(remote, "quotaNews", { get: () => null, set: vi.fn<() => void>() });
  await using mount = new Mount(remote);
  const { vfs } = mount;
  const team = await mount.make(rootInode, "team");
  const [file, outside] = [await mount.make(team, "file", newFile), await mount.make(rootInode, "outside", newFile)];
  await mount.write(file, 0, mebi);
  await setQuota(bed, directory(team), { bytes: mebi });
  const { quotas } = bed.engine;
  await expect.poll(() => quotas.bars.full.size, patient).toBe(1);
  // The ledger has a test of its own for when this comes.
  vi.spyOn(quotas, "bars", "get").mockReturnValue({ full: quotas.bars.full, overdrawn: quotas.bars.full });
  const synced = (work: () => Awaitable<unknown>): Promise<string> => codeOf(async () => [await work(), await vfs.syncAll()]);
  expect(await synced(() => mount.write(file, mebi, kibi))).toBe("QUOTA");
  expect(await synced(async () => mount.write(await mount.make(team, "new", newFile), 0, kibi))).toBe("QUOTA");
  expect(await synced(() => vfs.rename(rootInode, "outside" as Name, team, "in" as Name, 0, root))).toBe("QUOTA");
  expect(await synced(async () => [await mount.write(file, 0, kibi), await mount.write(outside, 0, mebi)])).toBe("ok");
  expect(await usedBy(bed, directory(team))).toEqual({ bytes: mebi, inodes: 3 });
  expect(await synced(() => vfs.unlink(team, "file" as Name, root))).toBe("ok");
});

test("a quota ends with its directory, although a file of it has a name outside", patient, async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  await using mount = new Mount(await bed.connect());
  const team = await mount.make(rootInode, "team");
  await mount.vfs.link(await mount.make(team, "file", newFile), rootInode, "outside" as Name, root);
  await setQuota(bed, directory(team), { bytes: mebi });
  await mount.vfs.unlink(team, "file" as Name, root);
  await mount.vfs.removeDirectory(rootInode, "team" as Name, root);
  await mount.vfs.statistics();
  await expect.poll(() => bed.engine.quotas.list(), { timeout: 20_000 }).toEqual([]);
});

test("fsck finds a wrong sum, and mends it", patient, async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const account: Account = { kind: "group", id: 0 };
  await Promise.all(Array.from({ length: 300 }, () => bed.create()));
  await setQuota(bed, account, { inodes: 1000 });
  await bed.run({ type: "mend", items: [{ kind: "quota", account, difference: { bytes: 5, inodes: -1 } }] });
  const problems = await bed.engine.inspection.with(new AbortController().signal, checkShards);
  expect(problems).toMatchObject([{ what: "quota", id: "group 0" }]);
  await bed.run({ type: "mend", items: problems.flatMap(({ mends }) => mends).filter((item) => item.kind === "quota") });
  expect(await usedBy(bed, account)).toEqual({ bytes: 0, inodes: 301 });
});

/** What `du` would find: each inode below the directory once. */
async function walk({ vfs }: Mount, top: InodeNumber): Promise<{ uid: number; allocatedBytes: number }[]> {
  const found = new Set([top]);
  for (const ino of found) {
    if ((await vfs.liveTree.existing(ino)).kind !== "directory") continue;
    for (const { inode } of (await vfs.liveTree.page(ino, 0, false)).entries) found.add(inode.ino);
  }
  return Promise.all([...found].map(async (ino) => (await vfs.getAttributes(ino)).attributes));
}

async function play(
  bed: EngineBed,
  mount: Mount,
  places: readonly InodeNumber[],
  [what, a, b]: readonly [number, number, number],
): Promise<unknown> {
  const { vfs } = mount;
  const [parent = rootInode, other = rootInode] = [places[a % places.length], places[b % places.length]];
  const [name, otherName] = [`f${a % 2}` as Name, `f${b % 3}` as Name];
  const fileAt = async (at: InodeNumber, one: Name): Promise<InodeNumber> =>
    (await vfs.liveTree.child(at, one))?.ino ?? (await mount.make(at, one, newFile, b % 2 === 0 ? ada : root));
  const ino = await fileAt(parent, name);
  const restore = async (): Promise<void> => {
    await vfs.whenDurable();
    const [id] = (await Promise.all(bed.engine.shards.list.map(({ state }) => state.trash.list(0, null, 1)))).flat();
    if (id !== undefined) await vfs.restore(id, other, `r${a}` as Name, root);
  };
  const actions = [
    () => mount.write(ino, a % 5000, b % 3000),
    () => mount.write(ino, a * 8, b),
    () => vfs.setAttributes(ino, { sizeBytes: b }, root),
    () => vfs.setAttributes(ino, { uid: b % 2 === 0 ? ada.uid : 0 }, root),
    () => mount.withFile(ino, (handle) => vfs.allocate(handle, b % 2 === 0 ? 0 : 3, a, b + 1, root)),
    async () => mount.copy(ino, await fileAt(other, otherName), mebi),
    () => vfs.liveTree.link(ino, { parent: other, name: otherName }, root),
    () => vfs.rename(parent, name, other, otherName, 0, root),
    () => vfs.unlink(parent, name, root),
    () => mount.withFile(ino, async () => [await vfs.unlink(parent, name, root), await mount.write(ino, 0, b)]),
    restore,
  ];
  return actions[what % actions.length]?.();
}

test("after any changes the usage equals a walk through the files, and a recount", { timeout: 120_000 }, async () => {
  const number = fc.nat(0xffff);
  const moves = fc.array(fc.tuple(number, number, number), { minLength: 120, maxLength: 120 });
  const property = fc.asyncProperty(moves, async (all) => {
    await using bed = await EngineBed.start({ driveCount: 1, shardCount: 3 });
    await using mount = new Mount(await bed.connect());
    await bed.engine.trash.change(() => [{ root: rootInode, path: "/", keepMs: 3_600_000 }]);
    const outer = await mount.make(rootInode, "outer");
    const inner = await mount.make(outer, "inner");
    const places = [rootInode, outer, inner, await mount.make(inner, "deep"), await mount.make(outer, "beside")];
    const user: Account = { kind: "user", id: ada.uid };
    for (const ino of [inner, outer]) await setQuota(bed, directory(ino), { bytes: 2 ** 40 });
    for (const [at, move] of all.entries()) {
      if (at === 40) await setQuota(bed, user, { bytes: 2 ** 40 });
      await codeOf(() => play(bed, mount, places, move));
    }
    await mount.vfs.statistics();
    await mount.vfs.syncAll();
    const sumOf = (files: readonly { allocatedBytes: number }[]): Amount => ({
      bytes: files.reduce((sum, { allocatedBytes }) => sum + allocatedBytes, 0),
      inodes: files.length,
    });
    for (const ino of [inner, outer]) expect(await usedBy(bed, directory(ino))).toEqual(sumOf(await walk(mount, ino)));
    expect(await usedBy(bed, user)).toEqual(sumOf((await walk(mount, rootInode)).filter(({ uid }) => uid === ada.uid)));
    expect(await bed.check()).toEqual([]);
  });
  await fc.assert(property, { numRuns: process.env["CFS_LONG"] === "1" ? 30 : 3, endOnFailure: true });
});
