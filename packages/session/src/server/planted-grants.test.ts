/**
 * The tables assert that a grant conflicts with nothing that is held. Each story is harmless with
 * the real code, and must trip its assertion with a planted bug.
 */
import { lockEndMax, OwnedRanges, slotOfKey } from "@cfs/core";
import type { ClientId, HeldMode, InodeNumber, LeaseKey, LockType } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import { afterEach, expect, test, vi } from "vitest";
import { SlotLeases } from "../leases/slot-leases.ts";
import type { LockRequest } from "../locks/lock-table.ts";
import { Sharing } from "./sharing.ts";

interface Story {
  /** Returns the last step, before which the bug is planted. */
  readonly begin: (sharing: Sharing) => (() => unknown) | Promise<() => unknown>;
  readonly plant: (sharing: Sharing) => unknown;
  readonly claim: string;
}

const [one, other, third] = ["one", "other", "third"] as [ClientId, ClientId, ClientId];
const ino = 70_000 as InodeNumber;
const slot = slotOfKey(ino);
const ignore = (): void => undefined;

afterEach(() => vi.restoreAllMocks());

function leaseStory(held: readonly [LeaseKey, HeldMode], last: (sharing: Sharing) => unknown): Story {
  return {
    begin(sharing) {
      sharing.leases.restore(one, { key: held[0], mode: held[1] });
      return () => last(sharing);
    },
    plant: () => vi.spyOn(SlotLeases.prototype, "inTheWay").mockReturnValue([]),
    claim: "a granted lease conflicts with no lease",
  };
}

function claims(key: LeaseKey, mode: HeldMode): (sharing: Sharing) => void {
  return ({ leases }) => leases.claim(other, [{ key, mode }], ignore);
}

function rangeLease({ rangeLeases }: Sharing, session: ClientId, offsetBytes: number): void {
  const request = { kind: "range", ino, number: 1, offsetBytes, lengthBytes: 10, recordBytes: 0, strideBytes: 0, count: 0 } as const;
  rangeLeases.ask({ session, request, look: () => ({ kind: "file" }) as Inode, answer: ignore });
}

/** Another session asks for bytes that begin at `offsetBytes`, while one has the first ten. */
function rangeStory(offsetBytes: number): Story["begin"] {
  return async (sharing) => {
    // A file gets range leases only when two sessions want them.
    for (const session of [other, one]) rangeLease(sharing, session, 0);
    await Promise.resolve();
    return () => rangeLease(sharing, other, offsetBytes);
  };
}

function lock(session: ClientId, type: LockType, begin: bigint, end: bigint): LockRequest {
  return { ino, kind: "range", type, begin, end, pid: 1, owner: { session, id: "1" } };
}

function lockStory(held: LockType, last: (sharing: Sharing) => () => unknown): Story {
  return {
    begin(sharing) {
      for (const begin of [0n, 20n, 40n]) sharing.locks.tryLock(lock(one, held, begin, begin + 9n));
      return last(sharing);
    },
    plant: ({ locks }) => vi.spyOn(locks, "conflict").mockReturnValue(null),
    claim: "a granted lock conflicts with no lock",
  };
}

const stories: Record<string, Story> = {
  "a slot beside a reader of one inode": leaseStory([ino, "read"], ({ leases }) => leases.tryTake(other, ino, "write")),
  "a shared lease beside a reader": leaseStory([ino, "read"], ({ leases }) => leases.tryTake(other, ino, "shared")),
  "a reader beside a shared lease": leaseStory([ino, "shared"], ({ leases }) => leases.tryTake(other, ino, "read")),
  "a claim of an inode beside the writer of its slot": leaseStory([slot, "write"], claims(ino, "read")),
  "a claim of a slot beside the writer of one inode": leaseStory([ino, "write"], claims(slot, "read")),
  "bytes of another range lease": {
    begin: rangeStory(9),
    plant: () => vi.spyOn(OwnedRanges.prototype, "ownersIn").mockReturnValue([]),
    claim: "granted bytes lie in no other range lease",
  },
  "bytes after the stand-in has lost its lease": {
    begin: rangeStory(10),
    plant: ({ leases }) => leases.drop(`writers of ${ino}` as ClientId),
    claim: "only while their stand-in has the lease",
  },
  "a write lock on the last byte of a read lock": lockStory(
    "read",
    ({ locks }) =>
      () =>
        locks.tryLock(lock(other, "write", 29n, 39n)),
  ),
  "a read lock on the first byte of a write lock": lockStory(
    "write",
    ({ locks }) =>
      () =>
        locks.tryLock(lock(other, "read", 30n, 40n)),
  ),
  "a waiter after an unlock of other bytes": lockStory("write", ({ locks }) => {
    locks.lock(lock(third, "write", 45n, lockEndMax), ignore);
    return () => locks.unlock(lock(one, "write", 0n, 9n));
  }),
  "a lock beside a delegation": {
    begin(sharing) {
      sharing.delegate(one, { ino, kind: "range" });
      return () => sharing.delegations.whenOwn(other, { ino, kind: "range" }, () => sharing.locks.tryLock(lock(other, "read", 0n, 0n)));
    },
    plant: ({ delegations }) => vi.spyOn(delegations, "whenOwn").mockImplementation((_session, _file, work) => work()),
    claim: "while another session has the delegation",
  },
};

test.each(Object.entries(stories))("%s is never granted", async (_, { begin, plant, claim }) => {
  const [sound, buggy] = [new Sharing(), new Sharing()];
  expect(await begin(sound)).not.toThrow();
  const last = await begin(buggy);
  plant(buggy);
  expect(last).toThrow(claim);
});
