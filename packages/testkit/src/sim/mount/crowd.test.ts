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

const seedCount = Number(process.env["CFS_CROWD_SEEDS"] ?? 25);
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

/** The first mount has made a file, and has it open. */
async function withFile() {
  const crowd = new Crowd(1);
  await crowd.start();
  const [one, other, third] = crowd.mounted.map(({ vfs }): Vfs => vfs) as [Vfs, Vfs, Vfs];
  const made = await crowd.finish(one.makeNode(rootInode, name, { ...plainFile, kind: "directory" }, superuser));
  const parent = made.attributes.ino;
  // The first shard has all sessions. The others get one only when they need it.
  expect(shardOf(parent, crowd.mounted[0]?.session.placement.shardCount ?? 1)).not.toBe(0);
  const { entry, file } = await crowd.finish(one.create(parent, name, plainFile, 0, superuser));
  return { crowd, one, other, third, parent, ino: entry.attributes.ino, handle: file.handle };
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
  const { crowd, one, other, third, parent, ino, handle } = await withFile();
  const fileCount = async (): Promise<number> => {
    await crowd.sim.run(crowd.sim.nowUs + 2e6);
    const { files, filesFree } = await crowd.finish(third.statistics());
    return files - filesFree;
  };
  await crowd.finish(third.setAttributes(ino, { mode: 0o600 }, superuser));
  const second = await crowd.finish(other.open(ino, 0, superuser));
  await crowd.finish(third.unlink(parent, name, superuser));
  const before = await fileCount();
  await one.release(handle);
  expect(await fileCount()).toBe(before);
  await other.release(second.handle);
  expect(await fileCount()).toBe(before - 1);
});
