/**
 * Several programs on each of three mounts use the same names, while servers fail.
 * Every call must return, the servers must accept every command, and the state must be consistent.
 *
 * The other simulations have one program on each mount, so its calls never wait for each other.
 */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { Vfs } from "@cfs/vfs";
import { expect, test } from "vitest";

import { plainFile } from "./crowd-program.ts";
import { Crowd } from "./crowd.ts";
import { superuser } from "./mount-user.ts";

const seedCount = Number(process.env["CFS_CROWD_SEEDS"] ?? (process.env["CFS_LONG"] === "1" ? 8 : 4));
const name = "file" as Name;

test.each(Array.from({ length: seedCount }, (_, at) => at + 1))("all calls return (seed %i)", { timeout: 120_000 }, async (seed) => {
  const crowd = new Crowd(seed);
  const { sim } = crowd;
  await crowd.start();
  await crowd.runPrograms();
  for (let round = 0; round < 5; round++) {
    await crowd.untilNone(() => crowd.mounted.filter(({ session }) => session.state.kind !== "connected").map(() => "a mount is away"));
    await sim.run(sim.nowUs + 1e6);
    await crowd.disturb();
  }
  crowd.isStopped = true;
  await crowd.untilNone(() => crowd.programs.flatMap(({ call }) => call ?? []));
  for (const { vfs } of crowd.mounted) await crowd.finish(vfs.syncAll());
  await crowd.settled();
  await expect(crowd.finish(crowd.servers.check())).resolves.toBeUndefined();
});

test.each(Array.from({ length: seedCount / 2 }, (_, at) => at + 1))(
  "all calls return after outages (seed %i)",
  { timeout: 120_000 },
  async (seed) => {
    const crowd = new Crowd(seed, false);
    const { sim } = crowd;
    await crowd.start();
    await crowd.runPrograms();
    for (let round = 0; round < 4; round++) {
      // A short pause lets the next outage begin during a redo.
      await sim.run(sim.nowUs + sim.random.pick([300_000, 600_000, 2e6]));
      crowd.cutOff(sim.random.pick(crowd.mounted));
      await sim.run(sim.nowUs + 5e6);
      crowd.cutOff(null);
    }
    crowd.isStopped = true;
    await crowd.untilNone(() => crowd.programs.flatMap(({ call }) => call ?? []));
    for (const { vfs } of crowd.mounted) await crowd.finish(vfs.whenDurable());
    const reasons = crowd.mounted.flatMap(({ vfs }) => vfs.conflicts.recent.map(({ reason }) => reason));
    expect(reasons.filter((reason) => reason.includes("is lost"))).toEqual([]);
    await crowd.settled();
    await expect(crowd.finish(crowd.servers.check())).resolves.toBeUndefined();
  },
);

/** The first mount has made a file, and has it open. */
async function withFile(keepsSessions = true) {
  const crowd = new Crowd(1, keepsSessions);
  await crowd.start();
  const [one, other, third] = crowd.mounted.map(({ vfs }): Vfs => vfs) as [Vfs, Vfs, Vfs];
  const made = await crowd.finish(one.makeNode(rootInode, name, { ...plainFile, kind: "directory" }, superuser));
  const parent = made.attributes.ino;
  // The first shard has all sessions. The others get one only when they need it.
  expect(shardOf(parent, crowd.mounted[0]?.session.placement.shardCount ?? 1)).not.toBe(0);
  const { entry, file } = await crowd.finish(one.create(parent, name, plainFile, 0, superuser));
  const fileCount = async (): Promise<number> => {
    await crowd.sim.run(crowd.sim.nowUs + 2e6);
    const { files, filesFree } = await crowd.finish(third.statistics());
    return files - filesFree;
  };
  return { crowd, one, other, third, fileCount, parent, ino: entry.attributes.ino, handle: file.handle };
}

test("a file that is open while the leases of its mount expire survives an unlink by another mount", async () => {
  const { crowd, one, other, parent, ino } = await withFile();
  await crowd.finish(one.syncAll());
  for (const server of crowd.servers.list) server.crash("kill");
  await crowd.sim.run(crowd.sim.nowUs + 5e6);
  for (const server of crowd.servers.list) server.start();
  await crowd.finish(other.unlink(parent, name, superuser));
  await crowd.finish(other.syncAll());
  expect((await crowd.finish(one.getAttributes(ino))).attributes.nlink).toBe(0);
});

test("a mount cannot open a file that another mount is about to reap", async () => {
  const { crowd, one, other, parent, ino } = await withFile();
  await crowd.finish(other.lookup(parent, name, superuser));
  await crowd.finish(one.unlink(parent, name, superuser));
  await expect(crowd.finish(other.open(ino, 0, superuser))).rejects.toMatchObject({ code: "STALE_HANDLE" });
});

test("a mount cannot open an unlinked file again after the server has heard of its close", async () => {
  const { crowd, one, other, parent, ino, handle } = await withFile();
  await crowd.finish(other.setAttributes(ino, { mode: 0o600 }, superuser));
  await crowd.finish(one.unlink(parent, name, superuser));
  await crowd.finish(one.release(handle));
  await expect(async () => await crowd.finish(one.open(ino, 0, superuser))).rejects.toMatchObject({ code: "STALE_HANDLE" });
});

test("an unlinked file that two other mounts have open goes with the last close", async () => {
  const { crowd, one, other, third, fileCount, parent, ino, handle } = await withFile();
  await crowd.finish(third.setAttributes(ino, { mode: 0o600 }, superuser));
  const second = await crowd.finish(other.open(ino, 0, superuser));
  await crowd.finish(third.unlink(parent, name, superuser));
  const before = await fileCount();
  await one.release(handle);
  expect(await fileCount()).toBe(before);
  await other.release(second.handle);
  expect(await fileCount()).toBe(before - 1);
});

test("a file that stays open while its mount is suspended survives an unlink by another mount", async () => {
  const { crowd, one, other, parent, ino } = await withFile(false);
  const [first] = crowd.mounted;
  await crowd.finish(one.syncAll());
  first?.node.process.pause();
  await crowd.finish(other.setAttributes(ino, { mode: 0o600 }, superuser));
  first?.node.process.resume();
  await crowd.sim.run(crowd.sim.nowUs + 3e6);
  expect(first?.suspensionCount).toBe(1);
  await crowd.finish(other.unlink(parent, name, superuser));
  await crowd.finish(other.syncAll());
  expect((await crowd.finish(one.getAttributes(ino))).attributes.nlink).toBe(0);
});

test("a file that a mount closes, opens again and unlinks stays", async () => {
  const { crowd, one, other, fileCount, parent, ino, handle } = await withFile();
  await crowd.finish(other.setAttributes(ino, { mode: 0o600 }, superuser));
  await crowd.finish(one.setAttributes(ino, { mode: 0o640 }, superuser));
  await crowd.finish(one.lookup(parent, name, superuser));
  const before = await fileCount();
  await one.setAttributes(ino, { mode: 0o644 }, superuser);
  await one.setAttributes(ino, { mode: 0o664 }, superuser);
  await Promise.all([
    one.release(handle),
    one.open(ino, 0, superuser),
    one.unlink(parent, name, superuser),
    crowd.finish(one.whenDurable()),
  ]);
  expect(await fileCount()).toBe(before);
});

test("a file that is deleted during a restart of the servers goes when all mounts are back", async () => {
  const { crowd, one, fileCount, parent, ino, handle } = await withFile();
  const before = await fileCount();
  await one.release(handle);
  one.forget(ino, 1);
  const late = crowd.mounted[1]?.node.process;
  late?.pause();
  for (const server of crowd.servers.list) server.crash("kill");
  await one.unlink(parent, name, superuser);
  for (const server of crowd.servers.list) server.start();
  await crowd.finish(one.syncAll());
  late?.resume();
  expect(await fileCount()).toBe(before - 1);
});
