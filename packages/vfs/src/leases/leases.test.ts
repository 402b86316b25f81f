/** Leases over a restart of the server, which numbers them from 1, and waits for leases. */
import { inodeNumber } from "@cfs/core";
import type { GrantedLease, InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Validities } from "../kernel/validities.ts";
import { lackOf } from "../ports/miss.ts";
import { idleParts } from "../testing/all-leased.ts";
import { Leases } from "./leases.ts";
import { Operation } from "./pins.ts";
import { inodeLeasesMax } from "./recalls.ts";

const ino = 65_540 as InodeNumber;

function opened(take: () => Promise<void> = () => Promise.resolve()): {
  readonly leases: Leases;
  readonly released: GrantedLease[];
  readonly clock: ManualClock;
} {
  const released: GrantedLease[] = [];
  const clock = new ManualClock();
  const leases = new Leases({
    ...idleParts(clock),
    take,
    release: (lease) => released.push(lease),
  });
  return { leases, released, clock };
}

test("above the limit the oldest leases go back together", () => {
  const [alone, together]: unknown[][] = [[], []];
  const release = (lease: GrantedLease) => alone.push(lease);
  const leases = new Leases({ ...idleParts(new ManualClock()), release, releaseClosed: (some) => together.push(some) });
  const keys = Array.from({ length: inodeLeasesMax + 1 }, (_, at) => inodeNumber(at + 1, 4));
  leases.granted(keys.map((key, at) => ({ key, mode: "read", number: at + 1 })));
  expect([alone, together.length, leases.isHeld(keys[0]), leases.isHeld(keys.at(-1))]).toEqual([[], 1, false, true]);
});

test("a lease that a new server numbers lower counts, and is given back by that number", async () => {
  const { leases, released, clock } = opened();
  leases.granted([{ key: 4, mode: "read", number: 486 }]);
  expect(leases.claim()).toEqual([{ key: 4, mode: "read" }]);
  leases.granted([{ key: 4, mode: "read", number: 1 }]);
  leases.granted([{ key: 4, mode: "write", number: 2 }]);
  expect(leases.allows(4, true)).toBe(true);
  leases.recall({ key: 4, mode: "none", number: 2 });
  await clock.run(100);
  expect(released).toEqual([{ key: 4, mode: "none", number: 2 }]);
});

test("what is given back between a claim and its answer is not taken for the new lease", async () => {
  const { leases, released, clock } = opened();
  leases.granted([{ key: 4, mode: "write", number: 486 }]);
  const end = leases.hold(ino);
  leases.recall({ key: 4, mode: "none", number: 486 });
  leases.claim();
  end();
  await clock.run(100);
  expect(released).toEqual([{ key: 4, mode: "none", number: 0 }]);
  leases.granted([{ key: 4, mode: "write", number: 1 }]);
  expect(leases.allows(4, true)).toBe(true);
});

test("an operation goes on when its lease came with another answer, though its own is still out", async () => {
  const { leases } = opened(() => new Promise<void>(() => undefined));
  const operation = new Operation();
  const missing = { kind: "inode", ino, withInline: false } as const;
  const acquired = leases.acquire(operation, lackOf(missing, "write"));
  leases.granted([{ key: 4, mode: "write", number: 1 }]);
  await acquired;
  expect([...operation.pinned]).toEqual([ino]);
});

test("a change runs at once only with a lease to write that nobody wants back", () => {
  const { leases } = opened();
  const seen = [leases.mayChange(ino)];
  leases.granted([{ key: 4, mode: "read", number: 1 }]);
  seen.push(leases.mayChange(ino));
  leases.granted([{ key: 4, mode: "write", number: 2 }]);
  seen.push(leases.mayChange(ino));
  leases.hold(ino);
  leases.recall({ key: 4, mode: "none", number: 2 });
  expect([...seen, leases.mayChange(ino)]).toEqual([false, false, true, false]);
});

test("a mount that is busy keeps a slot for a turn, and one that is idle gives it back at once", async () => {
  const { leases, released, clock } = opened();
  const turn = async (steps: number): Promise<number> => {
    leases.granted([{ key: 4, mode: "write", number: ++number }]);
    const beginMs = clock.monotonicMs();
    const count = released.length;
    leases.recall({ key: 4, mode: "none", number });
    for (let step = 0; step < steps; step++) {
      expect(leases.allows(4, true)).toBe(true);
      await clock.run(1);
    }
    while (released.length === count) await clock.run(1);
    return clock.monotonicMs() - beginMs;
  };
  let number = 0;
  await turn(0);
  expect(await turn(0)).toBeLessThanOrEqual(5);
  expect(await turn(10)).toBeLessThanOrEqual(15);
  expect(await turn(49)).toBeGreaterThanOrEqual(49);
});

test.each(["none", "read"] as const)("a slow reply does not bring back a lease that was given back but for %s", async (mode) => {
  const { leases, clock } = opened();
  const lease = { key: 4, mode: "write", number: 5 } as const;
  leases.granted([lease]);
  leases.recall({ ...lease, mode });
  await clock.run(100);
  leases.granted([lease]);
  expect([leases.allows(4, true), leases.allows(4, false)]).toEqual([false, mode === "read"]);
  leases.granted([{ ...lease, number: 6 }]);
  expect(leases.allows(4, true)).toBe(true);
});

test("an operation loses its pins when the leases expire, because its fetch may wait for other mounts", async () => {
  const { leases, released, clock } = opened();
  leases.granted([{ key: 4, mode: "write", number: 1 }]);
  await leases.acquire(new Operation(), lackOf({ kind: "inode", ino, withInline: false }, "write"));
  leases.clear();
  leases.granted([{ key: 4, mode: "write", number: 2 }]);
  leases.recall({ key: 4, mode: "none", number: 2 });
  await clock.run(100);
  expect(released).toEqual([{ key: 4, mode: "none", number: 2 }]);
});

test("a slot is split while an operation has an inode pinned, and that inode stays until it has run", async () => {
  const { leases, released, clock } = opened();
  leases.granted([{ key: 4, mode: "write", number: 1 }]);
  const operation = new Operation();
  await leases.acquire(operation, lackOf({ kind: "inode", ino, withInline: false }, "write"));
  leases.recall({ key: 4, mode: "none", number: 1, kind: "split" });
  leases.recall({ key: ino, mode: "none", number: 1 });
  await clock.run(100);
  expect([released.map(({ key }) => key), leases.run(operation, () => leases.allows(ino, true))]).toEqual([[4], true]);
  leases.done(operation);
  await clock.run(100);
  expect(released.map(({ key }) => key)).toEqual([4, ino]);
});

test("an operation that finds ever new inodes of one slot takes the whole slot", async () => {
  const { leases } = opened();
  leases.granted([{ key: 4, mode: "write", number: 1 }]);
  const operation = new Operation();
  for (let count = 1; count < 12; count++)
    await leases.acquire(operation, lackOf({ kind: "inode", ino: inodeNumber(count, 4), withInline: false }, "read"));
  expect([...operation.pinned]).toEqual([4]);
});

test("a read from before the end of all leases holds up no recall", async () => {
  const { leases, released, clock } = opened();
  leases.granted([{ key: 4, mode: "read", number: 1 }]);
  leases.hold(ino);
  leases.clear();
  leases.granted([{ key: 4, mode: "read", number: 2 }]);
  leases.recall({ key: 4, mode: "none", number: 2 });
  await clock.run(100);
  expect(released).toHaveLength(1);
});

test("soon after a conflict a writer's kernel keeps the attributes of a directory, but no names and no files", async () => {
  const { leases, clock } = opened();
  const validities = new Validities({ leases, clock });
  const kept = (): boolean[] => {
    const { attributesMs, entryMs } = validities.ofDirectory(ino);
    return [attributesMs > 0, entryMs > 0, validities.of(ino).attributesMs > 0];
  };
  leases.granted([{ key: 4, mode: "write", number: 1 }]);
  leases.contest(ino);
  expect([...kept(), leases.isTrusted(4)]).toEqual([false, false, false, false]);
  await clock.run(300);
  expect([...kept(), leases.isTrusted(4)]).toEqual([true, false, false, true]);
  await clock.run(10_000);
  expect(kept()).toEqual([true, true, true]);
});
