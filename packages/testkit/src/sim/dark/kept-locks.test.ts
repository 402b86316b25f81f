/** Moments in which two mounts could both believe that they have a lock. */
import { CfsError } from "@cfs/core";
import type { FileLock } from "@cfs/core";
import type { VfsWait } from "@cfs/vfs";
import { expect, test, vi } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { DarkSite } from "./dark-site.ts";
import { farFile } from "./fail-over-stories.ts";

async function start() {
  const site = new DarkSite(new Simulation({ seed: 1 }), standardMountRules, 5);
  site.wires.delayMeanUs = 100;
  await site.start();
  const file = await farFile(site);
  const { ino } = await site.on(site.mounts[0], "a stat", (shell) => shell.stat(file.path));
  const lock: FileLock = { ino, kind: "range", type: "write", begin: 0n, end: 9n, owner: "0".repeat(16), pid: 1 };
  return { site, ...file, lock };
}

function tries({ session }: Mounted, lock: FileLock, wait?: VfsWait): Promise<string> {
  return session.lock(lock, wait !== undefined, wait).then(
    () => "granted",
    (reason: unknown) => CfsError.from(reason).code,
  );
}

test("a lock under a delegation counts although its shard waits for the claim of a third mount", async () => {
  const { site, shard, leader, lock } = await start();
  const [third, holder, other] = site.mounts;
  const { sharing } = site.server(leader).service!.engine;
  await site.finish("the shard is claimed", other.session.testLock(lock));
  while (!sharing.delegations.has(holder.session.clientId, lock)) await site.finish("a test", holder.session.testLock(lock));
  expect(await site.finish("a lock", tries(holder, lock))).toBe("granted");
  expect(sharing.locks.heldOn(lock)).toEqual([]);
  // As when it has made a file before its claim.
  sharing.expect([third.session.clientId], shard);
  const outcome = tries(other, lock);
  await site.pass(3);
  third.node.reconnect();
  expect(await site.finish("the lock is tried", outcome)).toBe("AGAIN");
});

test("a mount hears that its lock was taken, although a node has died during its suspension", async () => {
  const { site, leader, lock } = await start();
  const [[, holder, waiter], { sharing, shards }] = [site.mounts, site.engine];
  await site.finish("a lock", tries(holder, lock));
  const onLockTaken = vi.spyOn(holder.session.listener!, "onLockTaken");
  const [victim, suspend] = [shards.team.others.find((node) => node !== leader)!, sharing.suspend.bind(sharing)];
  vi.spyOn(sharing, "suspend").mockImplementationOnce((...what) => {
    site.server(victim).process.pause();
    suspend(...what);
  });
  holder.node.process.pause();
  await site.finish("the lock changes hands", waiter.session.lock(lock, true));
  holder.node.process.resume();
  await site.pass(0.1);
  await site.on(holder, "the mount is back", (shell) => shell.stat(""));
  expect(onLockTaken).toHaveBeenCalledWith({ ino: lock.ino, kind: lock.kind }, true);
});

test("a lock stays although the answer to its change from write to read is lost with the node", async () => {
  const { site, leader, lock } = await start();
  const [writer, holder, reader] = site.mounts;
  const [shared, rest] = [{ ...lock, type: "read", end: 4n } as const, { ...lock, begin: 5n }];
  await site.finish("a lock", tries(holder, lock));
  const reading = reader.session.lock(shared, true);
  await site.pass(0.1);
  const { locks } = site.server(leader).service!.engine.sharing;
  const tryLock = locks.tryLock.bind(locks);
  vi.spyOn(locks, "tryLock").mockImplementationOnce((request) => {
    site.wires.partition((...ends) => ends.includes(leader) && ends.includes(holder.node.process.id));
    return tryLock(request);
  });
  const changed = tries(holder, shared);
  await site.finish("the reader has its lock", reading);
  site.server(leader).crash("kill");
  expect(await site.finish("the change is answered", changed)).toBe("granted");
  await site.finish("an unlock", holder.session.unlock(shared));
  for (const range of [{ ...shared, type: "write" } as const, rest]) expect(await site.finish("a try", tries(writer, range))).toBe("AGAIN");
});

test("a change from write to read that has let a reader in succeeds, although it is interrupted and its answer is lost", async () => {
  const { site, leader, lock } = await start();
  const [, holder, reader] = site.mounts;
  const shared = { ...lock, type: "read" } as const;
  await site.finish("a lock", tries(holder, lock));
  const reading = reader.session.lock(shared, true);
  await site.pass(0.1);
  const { locks } = site.server(leader).service!.engine.sharing;
  const tryLock = locks.tryLock.bind(locks);
  vi.spyOn(locks, "tryLock").mockImplementationOnce((request) => {
    site.wires.partition((...ends) => ends.includes(leader) && ends.includes(holder.node.process.id));
    return tryLock(request);
  });
  const wait = { isInterrupted: false, onInterrupt: null as VfsWait["onInterrupt"] };
  const changed = tries(holder, shared, wait);
  await site.finish("the reader has its lock", reading);
  wait.isInterrupted = true;
  wait.onInterrupt?.();
  site.server(leader).crash("kill");
  expect(await site.finish("the change is answered", changed)).toBe("granted");
});

test("a claim names a lock whose answer has come in the same turn as the new routes", async () => {
  const { site, shard, leader, lock } = await start();
  const [[holder, other], { owners, present }] = [site.mounts, site.engine.shards.team];
  for (const node of present) await site.directoryIn(owners.indexOf(node));
  const arrivals: (() => void)[] = [];
  const arriveIn = vi.spyOn(holder.node.process, "arriveIn").mockImplementation((_, run) => void arrivals.push(run));
  const outcome = tries(holder, lock);
  await site.pass(0.01);
  site.server(leader).crash("kill");
  const serves = (node: number): boolean => node !== leader && site.server(node).service?.engine.shards.team.isOwn(shard) === true;
  await site.until("another node serves the shard", () => present.some(serves), 2);
  await site.pass(0.1);
  arriveIn.mockRestore();
  // Node runs all callbacks of `process.nextTick` before any promise.
  holder.node.process.after(0, () => arrivals.forEach((run) => run()));
  expect(await site.finish("the lock is answered", outcome)).toBe("granted");
  expect(await site.finish("a try", tries(other, lock))).toBe("AGAIN");
});
