/** Mounts that decide on locks by themselves, between real sessions and a real engine. */
import { CfsError, inodeNumber, lockEndMax } from "@cfs/core";
import type { FileLock } from "@cfs/core";
import { LockTable } from "@cfs/session/locks";
import type { SessionClient } from "@cfs/session/client";
import { seededRandom } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const first: FileLock = { ino: inodeNumber(7, 1), kind: "range", type: "write", begin: 0n, end: 9n, owner: "1".repeat(16), pid: 1 };
const second: FileLock = { ...first, owner: "2".repeat(16), pid: 2 };

async function lockOften(client: SessionClient, lock: FileLock, count = 10): Promise<void> {
  for (let round = 0; round < count; round++) {
    await client.lock(lock, false);
    await client.unlock(lock);
  }
}

function isRefused(reason: unknown): false {
  if (CfsError.from(reason).code !== "AGAIN") throw reason;
  return false;
}

test("a mount that locks a file again and again hardly asks the server, which learns its locks when it is idle", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [client, { locks }] = [await bed.connect(), bed.engine.sharing];
  const tried = vi.spyOn(locks, "tryLock");
  await lockOften(client, first, 1_000);
  await client.lock(first, false);
  await expect(client.lock(second, false)).rejects.toMatchObject({ code: "AGAIN" });
  expect(await client.testLock(second)).toMatchObject({ begin: 0n, end: 9n, pid: 1 });
  expect(tried.mock.calls.length).toBeLessThan(20);
  await expect.poll(() => [...locks.held()], { timeout: 20_000 }).toMatchObject([{ begin: 0n, end: 9n, pid: 1 }]);
});

test("a mount that has many locks on a file does not send them again after each delegation", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [one, other] = [await bed.connect(), await bed.connect()];
  await Promise.all(
    Array.from({ length: 1_000 }, (_, at) => one.lock({ ...second, begin: BigInt(100 + 2 * at), end: BigInt(100 + 2 * at) }, false)),
  );
  const tried = vi.spyOn(bed.engine.sharing.locks, "tryLock");
  await lockOften(one, first);
  expect(await other.testLock(first)).toBeNull();
  expect(tried.mock.calls.length).toBeLessThan(20);
});

test("the server finds a deadlock over locks that a mount has granted by itself", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [one, other] = [await bed.connect(), await bed.connect()];
  const elsewhere = { ...first, ino: inodeNumber(8, 1) };
  await Promise.all([lockOften(one, first), lockOften(other, elsewhere)]);
  await Promise.all([one.lock(first, false), other.lock(elsewhere, false)]);
  const waiting = one.lock(elsewhere, true);
  await one.testLock(elsewhere);
  await expect(other.lock(first, true)).rejects.toMatchObject({ code: "DEADLOCK" });
  await other.unlock(elsewhere);
  await waiting;
});

test("a lock that is granted by another program's change from write to read outlives a reconnect", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const [one, other] = [await bed.connect(), await bed.connect()];
  await one.lock(first, false);
  await Promise.all([one.lock({ ...second, type: "read" }, true), one.lock({ ...first, type: "read" }, false)]);
  await one.unlock(first);
  bed.cut();
  bed.heal();
  await one.statistics();
  expect(await other.testLock(first)).toMatchObject({ type: "read" });
});

test("three mounts and one table agree on each call, also when connections break", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const clients = [await bed.connect(), await bed.connect(), await bed.connect()];
  const [model, random] = [new LockTable(), seededRandom(1)];
  const below = (count: number): number => Math.floor(random.next() * count);
  const recalled = vi.spyOn(bed.engine.sharing.delegations, "onRecall");
  for (let turn = 0; turn < 600; turn++) {
    const [client, ino] = [clients[below(3)] as SessionClient, inodeNumber(2 + Math.floor(turn / 4), 1)];
    for (let left = below(25); left > 0; left--) {
      const [begin, id] = [below(30), String(below(2)).repeat(16)];
      const range = below(8) === 0 ? { begin: 0n, end: lockEndMax } : { begin: BigInt(begin), end: BigInt(begin + below(5)) };
      const lock: FileLock = { ...first, ...range, ino, owner: id, type: below(2) === 0 ? "read" : "write" };
      const request = { ...lock, owner: { session: client.clientId, id } };
      const action = below(4);
      if (action === 0) await client.unlock(lock).then(() => model.unlock(request));
      const isFree = model.conflict(request) === null;
      const answer =
        action < 2 ? client.testLock(lock).then((held) => held === null) : client.lock(lock, false).then(() => true, isRefused);
      expect(await answer, `turn ${turn}`).toBe(isFree);
      if (action >= 2) model.tryLock(request);
    }
    if (below(20) > 0) continue;
    bed.cut();
    bed.heal();
  }
  expect(recalled.mock.calls.length).toBeGreaterThan(50);
  expect(bed.rejections).toEqual([]);
});
