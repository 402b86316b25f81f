/** What waits for leases and locks, when connections go and when leases end. */
import type { ClientId, InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { requestOf, Sharing } from "./sharing.ts";

const ada = "a".repeat(32) as ClientId;
const bob = "b".repeat(32) as ClientId;
const wanted = [{ key: 4, mode: "write" }] as const;
const nothing = (): void => undefined;

test("who gave up waiting for a holder gets no lease from it", () => {
  const sharing = new Sharing();
  sharing.take(bob, wanted, nothing);
  const cancel = sharing.take(ada, wanted, nothing);
  cancel();
  sharing.drop(bob);
  expect(sharing.leases.held(ada, 4)).toBe("none");
});

test("who gave up waiting for clients from before a restart gets no lease when they are back", () => {
  const sharing = new Sharing();
  sharing.expect([bob]);
  const cancel = sharing.take(ada, wanted, nothing);
  cancel();
  sharing.drop(bob);
  expect(sharing.leases.held(ada, 4)).toBe("none");
});

test("a mount whose leases ended while it was connected keeps its locks, and waits on for others", () => {
  const sharing = new Sharing();
  const lock = { action: "wait", kind: "whole", type: "write", begin: 0n, end: 9n, owner: "1".repeat(16), pid: 1 } as const;
  const [own, foreign] = [65_537, 65_538] as [InodeNumber, InodeNumber];
  const given: string[] = [];
  sharing.lock(ada, { ...lock, ino: own }, () => given.push("own"));
  sharing.lock(bob, { ...lock, ino: foreign }, () => given.push("foreign"));
  sharing.lock(ada, { ...lock, ino: foreign }, () => given.push("foreign to ada"));
  sharing.claim(ada, { type: "claim", leases: [], openFiles: [], locks: [] }, false, nothing);
  expect([...sharing.locks.held()].map(({ ino }) => ino)).toEqual([own, foreign]);
  sharing.drop(bob);
  expect(given).toEqual(["own", "foreign", "foreign to ada"]);
});

test("after a restart a file without links stays for a mount that may still have it open", () => {
  const sharing = new Sharing();
  const ino = 65_537 as InodeNumber;
  sharing.expect([ada, bob]);
  const claim = (client: ClientId, openFiles: readonly InodeNumber[]): void =>
    sharing.claim(client, { type: "claim", leases: [], openFiles, locks: [] }, true, nothing);
  claim(ada, []);
  expect(sharing.heirOf(ino, ada)).toBe(bob);
  claim(bob, [ino]);
  expect(sharing.heirOf(ino, ada)).toBe(bob);
  sharing.closed(bob, ino);
  expect(sharing.heirOf(ino, ada)).toBeNull();
});

test("a mount gets an answer for a slot that it has, although another mount has asked before", () => {
  const sharing = new Sharing();
  const answers: string[] = [];
  sharing.take(bob, wanted, nothing);
  sharing.take(ada, wanted, () => answers.push("first"));
  sharing.take("c".repeat(32) as ClientId, wanted, () => answers.push("other"));
  sharing.take(ada, wanted, () => answers.push("queued"));
  sharing.drop(bob);
  sharing.take(ada, wanted, () => answers.push("recalled"));
  expect(answers).toEqual(["first", "queued", "recalled"]);
});

test("a deadlock of locks that waited for a claim fails one of them, and all other requests go on", () => {
  const sharing = new Sharing();
  const lock = { action: "wait", kind: "range", type: "write", begin: 0n, end: 9n, pid: 1 } as const;
  const answers: string[] = [];
  const ask = (owner: string, ino: number): unknown =>
    sharing.lock(ada, { ...lock, owner, ino: ino as InodeNumber }, (error) => answers.push(error?.code ?? "held"));
  sharing.expect([bob]);
  for (const [at, ino] of [1, 2, 2, 1, 3].entries()) ask(String(at % 2), ino);
  sharing.drop(bob);
  expect(answers).toEqual(["held", "held", "DEADLOCK", "held"]);
});

const range = { action: "try", kind: "range", ino: 65_537 as InodeNumber, type: "write", begin: 0n, end: 9n, owner: "1", pid: 1 } as const;

test("a mount that comes back keeps its second lock on a file, although another mount waits for it", () => {
  const sharing = new Sharing();
  const locks = [range, { ...range, begin: 20n, end: 29n }] as const;
  const given: string[] = [];
  for (const lock of locks) sharing.lock(ada, lock, nothing);
  sharing.lock(bob, locks[1], () => given.push("bob"));
  sharing.claim(ada, { type: "claim", leases: [], openFiles: [], locks }, true, nothing);
  expect(given).toEqual([]);
});

test("a claim keeps a lock that was granted by a change from write to read whose reply was lost", () => {
  const sharing = new Sharing();
  const locks = [range, { ...range, type: "read", owner: "2" }] as const;
  sharing.claim(ada, { type: "claim", leases: [], openFiles: [], locks }, true, nothing);
  expect([...sharing.locks.held()].map(({ owner }) => owner.id)).toEqual(["1", "2"]);
  sharing.claim(bob, { type: "claim", leases: [], openFiles: [], locks }, true, nothing);
  expect([...sharing.locks.held()].flatMap(({ owner, type }) => (owner.session === bob ? type : []))).toEqual(["read"]);
});

test("a claim with late changes keeps a write lock that overlaps the read lock of another mount", () => {
  const sharing = new Sharing();
  const claim = { type: "claim", leases: [], openFiles: [] } as const;
  sharing.claim(bob, { ...claim, locks: [{ ...range, type: "read", end: 4n }] }, true, nothing);
  sharing.claim(ada, { ...claim, locks: [range], hasLate: true }, true, nothing);
  expect(sharing.locks.tryLock(requestOf(bob, { ...range, begin: 5n }))).toBe(false);
});

test("the list of waits names who has the lease, the lock or the delegation", () => {
  const sharing = new Sharing();
  const lock = { action: "wait", kind: "whole", type: "write", begin: 0n, end: 9n, owner: "1".repeat(16), pid: 1 } as const;
  const [locked, delegated] = [65_537, 65_538] as [InodeNumber, InodeNumber];
  sharing.take(bob, wanted, nothing);
  sharing.lock(bob, { ...lock, ino: locked }, nothing);
  sharing.delegate(bob, { kind: "whole", ino: delegated });
  const ends = [locked, delegated].map((ino) => sharing.lockWaits.begin(requestOf(ada, { ...lock, ino }), 100));
  ends.push(sharing.take(ada, wanted, nothing));
  const both = { waiter: ada, holders: [bob], mode: "write" };
  expect(sharing.waits(500, 10)).toEqual([
    { ...both, kind: "lease", key: 4, waitedMs: 500 },
    { ...both, kind: "lock", key: locked, waitedMs: 400 },
    { ...both, kind: "lock", key: delegated, waitedMs: 400 },
  ]);
  for (const end of ends) end();
  expect(sharing.waits(500, 10)).toEqual([]);
});

test("the unknown locks of a suspended mount count in their shard only, and until its claim there", () => {
  const [sharing, taken, granted] = [new Sharing(), [] as number[], [] as number[]];
  const lock = { action: "wait", kind: "whole", type: "write", begin: 0n, end: 1n, owner: "", pid: 0 } as const;
  const ask = (ino: number) => sharing.lock(bob, { ...lock, ino: ino as InodeNumber }, () => granted.push(ino));
  const claim = { type: "claim", leases: [], openFiles: [], isResuming: true } as const;
  sharing.shardCount = 2;
  sharing.suspendedLocks.record = (_, { ino }, done) => (taken.push(ino), done());
  sharing.takeShard(1, [ada], null);
  sharing.suspend(ada, []);
  for (const ino of [2, 3]) ask(ino);
  sharing.claim(ada, { ...claim, locks: [], scope: { epoch: 1, shards: [0] } }, true, nothing);
  ask(5);
  sharing.claim(ada, { ...claim, locks: [{ ...lock, ino: 5 as InodeNumber }], scope: { epoch: 1, shards: [1] } }, true, nothing);
  expect({ taken, granted }).toEqual({ taken: [3], granted: [2, 3] });
});

test("sixteen mounts get slots for new directories in one of 256 shards", () => {
  const sharing = new Sharing();
  const slots = Array.from({ length: 16 }, (_, at) => sharing.freshSlots(`mount${at}`, 7, 256));
  expect(slots.map(({ length }) => length)).not.toContain(0);
});
