/** What a pool has after a kill. A copy of its drives stands for them at that moment. */
import { spawnSync } from "node:child_process";
import { constants, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { CfsError, FrameLog, type Name, rootInode, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { crc32c } from "@cfs/native";
import { FileBatch } from "@cfs/native/files";
import fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Item } from "../catalog/tree.ts";
import { readConfig } from "../config.ts";
import { PoolVfs } from "../files/pool-vfs.ts";
import { closePool, openPool, type Pool } from "../pool.ts";
import { poolProblems } from "../status.ts";
import { poolWith } from "../testing/small-pool.ts";
import { decodeRedoFrames, encodeRedoFrame, redoLayout } from "./redo-format.ts";

const caller = { uid: 0, gid: 0, pid: 1, groups: null };
const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
const plain = { killSetId: false, fromPageCache: false };

function copyOfDrives(pool: Pool): string {
  const base = mkdtempSync(`${tmpdir()}/cfs-killed-`);
  onTestFinished(() => rmSync(base, { recursive: true }));
  // It fails for a file of the log that is just being removed.
  spawnSync("cp", ["-a", `${dirname(pool.config.path)}/.`, base]);
  return base;
}

const killed = (pool: Pool): Promise<string> => pool.commits.exclusive(() => copyOfDrives(pool));

async function started<T>(base: string, look: (pool: Pool) => Promise<T>, isForced = false): Promise<T> {
  const pool = await openPool(readConfig(`${base}/conf`), new ManualClock(), silentLogger, isForced);
  try {
    return await look(pool);
  } finally {
    await closePool(pool);
  }
}

async function treeOf(pool: Pool, item: Item = pool.catalog.tree.root): Promise<unknown> {
  const { ino, kind, mode, nlink, sizeBytes, mtimeSec, mtimeNsec } = item.inode;
  const bytes = kind === "file" ? Buffer.concat((await pool.files.reader.read(item, 0, sizeBytes)).parts).toString("base64") : "";
  const children: Record<string, unknown> = {};
  for (const [name, child] of item.children ?? []) children[name] = await treeOf(pool, child);
  return { ino, kind, mode, nlink, mtimeSec, mtimeNsec, bytes, xattrs: item.inode.xattrNames, children };
}

async function put(vfs: PoolVfs, name: string, text: string): Promise<void> {
  const { file } = await vfs.create(rootInode, name as Name, node, constants.O_WRONLY, caller);
  await vfs.write(file.handle, 0, Buffer.from(text), plain);
  await vfs.flush(file.handle, "");
  await vfs.release(file.handle);
}

const kinds = ["create", "unnamed", "mkdir", "write", "write", "write", "truncate", "punch", "rename", "link", "unlink", "chmod"] as const;
const steps = fc.array(
  fc.record({
    kind: fc.constantFrom(...kinds, "xattr", "move", "commit", "begin commit"),
    name: fc.constantFrom("0", "1", "2"),
    other: fc.constantFrom("0", "1", "2"),
    at: fc.oneof(fc.constant(0), fc.nat(20_000)),
    count: fc.integer({ min: 1, max: 10_000 }),
  }),
  { maxLength: 40, size: "max" },
);
type Step = (typeof steps extends fc.Arbitrary<infer T> ? T : never)[number];

/** Files stay open, so only a later step or the close at the end brings writes into the log. */
async function perform(pool: Pool, vfs: PoolVfs, { kind, name, other, at, count }: Step, handles: number[]): Promise<unknown> {
  const [from, to, item] = [name as Name, other as Name, pool.catalog.tree.at(name)];
  const bytes = Buffer.alloc(count, `${at} ${count}`);
  if (kind === "commit") return pool.commits.commit();
  if (kind === "begin commit") return pool.commits.start();
  if (kind === "create") return put(vfs, name, `${count}`);
  if (kind === "mkdir") return vfs.makeNode(rootInode, `directory ${at}` as Name, { ...node, kind: "directory" }, caller);
  if (kind === "rename") return vfs.rename(rootInode, from, rootInode, to, count % 3, caller);
  if (kind === "unlink") return vfs.unlink(rootInode, from, caller);
  if (kind === "unnamed") {
    const { file, entry } = await vfs.createUnnamed(rootInode, node, constants.O_WRONLY, caller);
    await vfs.write(file.handle, at, bytes, plain);
    return vfs.link(entry.attributes.ino, rootInode, from, caller);
  }
  if (item === undefined) return undefined;
  const { ino } = item.inode;
  if (kind === "link") return vfs.link(ino, rootInode, to, caller);
  if (kind === "chmod") return vfs.setAttributes(ino, { mode: at & 0o777, mtime: { sec: count, nsec: 0 } }, caller);
  if (kind === "truncate") return vfs.setAttributes(ino, { sizeBytes: at }, caller);
  if (kind === "xattr") return vfs.setXattr(ino, `user.${count}`, bytes.subarray(0, 9), 0, false, caller);
  if (kind === "move") return pool.files.bodies.locked(item, () => pool.files.bodies.move(item, 0));
  const { handle } = await vfs.open(ino, constants.O_WRONLY, caller);
  handles.push(handle);
  return kind === "write" ? vfs.write(handle, at, bytes, plain) : vfs.allocate(handle, 3, at, count, caller);
}

test("a kill keeps each change and each closed file, wherever the commits fall", async () => {
  const property = fc.asyncProperty(steps, async (all) => {
    const pool = await poolWith(2, 1, 4, [Buffer.alloc(15_000, "old")]);
    const [vfs, handles] = [new PoolVfs(pool), [] as number[]];
    for (const step of all) {
      await perform(pool, vfs, step, handles).catch((reason: unknown) =>
        expect(["EXISTS", "NOT_FOUND"]).toContain(CfsError.from(reason).code),
      );
      // The timer of a commit must not come.
      if (pool.commits.lag.ms < 100) pool.clock.advance(1);
    }
    for (const handle of handles) await vfs.flush(handle, "");
    const base = await killed(pool);
    expect(await started(base, treeOf)).toEqual(await treeOf(pool));
    expect(readdirSync(base).filter((name) => name.includes("redo"))).toEqual([]);
  });
  await fc.assert(property, { numRuns: 12 });
});

test("a close waits for no commit, and keeps the bytes of a commit that is not saved yet", async () => {
  const pool = await poolWith(2, 1, 4, []);
  const vfs = new PoolVfs(pool);
  const { file } = await vfs.create(rootInode, "file" as Name, node, constants.O_WRONLY, caller);
  await vfs.write(file.handle, 0, Buffer.alloc(10_000, "new"), plain);
  let base = "";
  vi.spyOn(pool.content, "begin").mockReturnValueOnce(async () => {
    await vfs.flush(file.handle, "");
    base = copyOfDrives(pool);
  });
  await pool.commits.commit();
  expect(await started(base, treeOf)).toEqual(await treeOf(pool));
});

test("a close waits for a commit if the log cannot be written", async () => {
  const pool = await poolWith(2, 1, 4, []);
  const blocked = [0, 1].map((turn) => `${pool.config.parity[0]}.redo-${turn}`);
  await pool.commits.whenKept();
  for (const path of blocked) mkdirSync(path);
  await put(new PoolVfs(pool), "file", "text");
  for (const path of blocked) rmSync(path, { recursive: true });
  expect(await started(await killed(pool), treeOf)).toEqual(await treeOf(pool));
});

test.each([false, true])("a close syncs the log only where it stands for sync(2): %s", async (mustSync) => {
  const pool = await poolWith(2, 1, 4, []);
  const [sync, { seq }] = [vi.spyOn(FileBatch.prototype, "sync"), pool.catalog];
  pool.redo.mustSync = mustSync;
  await put(new PoolVfs(pool), "file", "text");
  const synced = sync.mock.calls.map(([path]) => path.replace(dirname(pool.config.path), ".").replace(/\d$/, ""));
  expect([synced, pool.catalog.seq]).toEqual([mustSync ? [".", "./p1.redo-"] : [], seq]);
});

test("changes wait while too many drives are away, and the status names them", async () => {
  const pool = await poolWith(2, 1, 4, [Buffer.from("a"), Buffer.from("b")]);
  await put(new PoolVfs(pool), "file", "text");
  const base = await killed(pool);
  for (const name of ["d0", "d1"]) renameSync(`${base}/${name}`, `${base}/${name}-away`);
  const { problems } = await started(base, (degraded) => poolProblems(degraded, null));
  expect(problems.map(({ text }) => text).join()).toContain("the last changes before a crash wait");
  for (const name of ["d0", "d1"]) renameSync(`${base}/${name}-away`, `${base}/${name}`);
  expect(await started(base, treeOf)).toEqual(await treeOf(pool));
});

test("a log is not redone after a release without it has used the pool", async () => {
  const pool = await poolWith(2, 1, 4, []);
  for (const record of pool.catalog.header.drives) record.startSeq = pool.catalog.seq + 1;
  await pool.commits.commit();
  await put(new PoolVfs(pool), "file", "text");
  expect(await started(await killed(pool), treeOf)).toHaveProperty("children", {});
});

test("a damaged or cut log gives only its first records", () => {
  const frames = [1, 2, 3].map((position) => ({
    logId: "ab".repeat(16),
    position,
    record: { type: "write", ino: rootInode, offsetBytes: position, bytes: Buffer.alloc(20, position) } as const,
  }));
  const log = new FrameLog({ ...redoLayout, checksum: crc32c });
  const whole = Buffer.concat(frames.map((frame) => encodeRedoFrame(log, frame)));
  const property = fc.property(fc.nat(whole.length - 1), fc.integer({ min: 1, max: 255 }), fc.boolean(), (at, bits, isCut) => {
    const file = isCut ? whole.subarray(0, at) : Buffer.from(whole.map((byte, index) => (index === at ? byte ^ bits : byte)));
    expect([...decodeRedoFrames(log, file)]).toEqual(frames.slice(0, Math.floor((3 * at) / whole.length)));
  });
  fc.assert(property);
});
