/** Who gets which lease, and who is asked to give way. */
import { firstNameKey, inodeNumber } from "@cfs/core";
import type { ClientId, GrantedLease, HeldMode, LeaseKey, LeaseMode, Recall } from "@cfs/core";
import { expect, test } from "vitest";
import { LeaseTable } from "./lease-table.ts";

const [ada, bob, old] = ["a", "b", "c"].map((letter) => letter.repeat(32)) as [ClientId, ClientId, ClientId];
const slot = 4;
const file = (number: number): LeaseKey => inodeNumber(number, slot);

class Bed {
  readonly table = new LeaseTable();
  #recalls: (Recall & { readonly session: ClientId })[] = [];

  constructor() {
    this.table.knowsInodes = (session) => session !== old;
    this.table.onRecall = (session, recall) => this.#recalls.push({ session, ...recall });
  }

  /** The result is filled when the request is granted. */
  ask(session: ClientId, key: LeaseKey, mode: HeldMode, isUrgent = false): GrantedLease[] {
    const granted: GrantedLease[] = [];
    this.table.request(session, isUrgent ? { key, mode, isUrgent } : { key, mode }, (lease) => granted.push(lease));
    return granted;
  }

  recalls(): readonly Recall[] {
    return this.#recalls.splice(0);
  }

  release(session: ClientId, key: LeaseKey, mode: LeaseMode = "none"): void {
    this.table.release(session, { key, mode, number: this.table.lastNumber });
  }

  /** Ada and Bob have split the slot. Ada keeps files 1 to `count`, and Bob reads file 1,000. */
  static split(count: number, mode: HeldMode): Bed {
    const bed = new Bed();
    bed.ask(ada, file(1), "write");
    bed.ask(bob, file(1_000), "read");
    const kept = Array.from({ length: count }, (_, at) => ({ key: file(at + 1), mode, number: 1 }));
    bed.table.keep(ada, kept);
    bed.release(ada, slot);
    bed.recalls();
    return bed;
  }
}

test("a session that is alone gets the whole slot, to write", () => {
  expect(new Bed().ask(ada, file(1), "read")).toMatchObject([{ key: slot, mode: "write" }]);
});

test("the holder of a slot splits it, and then gives back only the inode that is wanted", () => {
  const bed = new Bed();
  bed.ask(ada, file(1), "write");
  const granted = bed.ask(bob, file(2), "write");
  expect(bed.recalls()).toMatchObject([{ session: ada, key: slot, kind: "split" }]);
  for (const number of [1, 2]) bed.table.keep(ada, [{ key: file(number), mode: "write", number: 1 }]);
  bed.release(ada, slot);
  expect([bed.recalls(), granted]).toEqual([[{ session: ada, key: file(2), mode: "none", number: 1 }], []]);
  bed.release(ada, file(2));
  expect(granted).toMatchObject([{ key: file(2), mode: "write" }]);
  expect([bed.table.held(ada, file(1)), bed.table.held(ada, file(2))]).toEqual(["write", "none"]);
});

test("a slot is whole again when the others have left", () => {
  const bed = Bed.split(2, "write");
  bed.table.drop(bob);
  expect(bed.ask(ada, file(3), "read")).toMatchObject([{ key: slot, mode: "write" }]);
});

test("a request does not wait behind one for another inode", () => {
  const bed = Bed.split(2, "write");
  bed.table.nowMs = () => 7;
  expect([bed.ask(bob, file(1), "read"), bed.ask(bob, file(3), "write")]).toMatchObject([[], [{ key: file(3) }]]);
  expect(bed.table.waits()).toEqual([{ waiter: bob, holders: [ada], key: file(1), ino: file(1), mode: "read", sinceMs: 7 }]);
  expect([bed.table.isWaitedFor(ada), bed.table.isWaitedFor(bob)]).toEqual([true, false]);
});

test("a mount of version 12 gets and gives back whole slots", () => {
  const bed = Bed.split(2, "write");
  const granted = bed.ask(old, file(9), "write");
  expect(bed.recalls().map(({ key }) => key)).toEqual([file(1), file(2), file(1_000)]);
  for (const key of [file(1), file(2)]) bed.release(ada, key);
  bed.release(bob, file(1_000));
  expect(granted).toMatchObject([{ key: slot, mode: "write" }]);
  bed.ask(ada, file(1), "read");
  expect(bed.recalls()).toEqual([{ session: old, key: slot, mode: "read", number: granted[0]?.number }]);
});

test("only an urgent request passes one for the whole slot, which then recalls its lease too", () => {
  const bed = Bed.split(1, "write");
  bed.ask(old, file(9), "write");
  bed.recalls();
  expect([bed.ask(bob, file(2), "write"), bed.ask(ada, file(2), "write", true)]).toMatchObject([[], [{ key: file(2) }]]);
  expect(bed.recalls()).toMatchObject([{ session: ada, key: file(2), mode: "none" }]);
});

test("a holder is asked to split although its whole slot is recalled", () => {
  const bed = new Bed();
  bed.table.claim(ada, [{ key: slot, mode: "read" }], () => undefined);
  bed.ask(old, file(9), "write");
  bed.ask(bob, file(2), "write", true);
  expect(bed.recalls().map(({ kind }) => kind)).toEqual([undefined, "split"]);
});

test("a lease that is on its way to a session survives its split", () => {
  const bed = Bed.split(1, "read");
  const [newer] = bed.ask(ada, file(1), "write");
  bed.table.keep(ada, [{ key: file(1), mode: "read", number: 1 }]);
  expect(bed.ask(ada, file(1), "write")).toEqual([newer]);
});

test("a session that has lost its leases cannot keep any", () => {
  const bed = Bed.split(1, "read");
  bed.table.drop(ada);
  bed.table.keep(ada, [{ key: file(1), mode: "write", number: 1 }]);
  expect(bed.table.countOf(ada)).toBe(0);
});

test("mounts keep what does not conflict over a restart of the server", () => {
  const table = new LeaseTable();
  const kept: GrantedLease[] = [];
  table.claim(ada, [{ key: slot, mode: "read" }], (leases) => kept.push(...leases));
  const wanted = [
    { key: slot, mode: "read" },
    { key: file(1), mode: "read" },
    { key: file(2), mode: "write" },
  ] as const;
  table.claim(bob, wanted, (leases) => kept.push(...leases));
  expect(kept.map(({ key }) => key)).toEqual([slot, slot, file(1)]);
});

/** Ada belongs to a tenant that has file 1, and Bob to one that has file 2. Old is of no tenant. */
function withTenants(): Bed {
  const bed = new Bed();
  bed.table.knowsInodes = () => true;
  for (const [session, own] of [
    [ada, 1],
    [bob, 2],
  ] as const) {
    const root = inodeNumber(own, 9);
    bed.table.reaches.set(session, { root, has: (ino) => ino === file(own), isRelated: (tree) => tree === root });
  }
  return bed;
}

test.each([slot, file(1), file(2)])("two tenants neither wait for each other, nor recall anything (%d)", (key) => {
  const bed = withTenants();
  expect(bed.ask(ada, key, "write")).toMatchObject([{ key: slot, mode: "write" }]);
  bed.table.keep(ada, [{ key: file(2), mode: "write", number: 1 }]);
  expect(bed.ask(bob, file(2), "write")).toMatchObject([{ key: slot, mode: "write" }]);
  bed.table.claim(ada, [{ key: slot, mode: "write" }], (leases) => expect(leases).toHaveLength(1));
  expect([bed.recalls(), bed.table.waits()]).toEqual([[], []]);
});

test("a tenant that gives nothing back delays other mounts only inside its tree", () => {
  const bed = withTenants();
  bed.ask(ada, slot, "write");
  expect(bed.ask(old, file(3), "write")).toMatchObject([{ key: file(3), mode: "write" }]);
  expect(bed.recalls()).toMatchObject([{ session: ada, key: slot, kind: "split" }]);
  const inside = bed.ask(old, file(1), "read");
  expect(inside).toEqual([]);
  expect(bed.ask(bob, file(2), "write")).toHaveLength(1);
  bed.release(ada, slot);
  expect(inside).toHaveLength(1);
});

test("a tenant waits for a mount without one on any inode, and nobody outside waits behind it", () => {
  const bed = withTenants();
  bed.ask(old, file(3), "write");
  const outside = bed.ask(ada, file(3), "read");
  expect([outside, bed.recalls()]).toMatchObject([[], [{ session: old, key: slot, kind: "split" }]]);
  bed.table.keep(old, [{ key: file(4), mode: "write", number: 1 }]);
  bed.release(old, slot);
  expect(outside).toMatchObject([{ key: file(3), mode: "read" }]);
  expect(bed.ask(ada, slot, "write")).toEqual([]);
  expect(bed.ask(old, file(50), "write")).toHaveLength(1);
  expect(bed.ask(bob, file(2), "write")).toHaveLength(1);
});

test("two sessions of one tenant take turns", () => {
  const bed = withTenants();
  bed.table.reaches.set(old, { root: inodeNumber(1, 9), has: (ino) => ino === file(1), isRelated: (tree) => tree === inodeNumber(1, 9) });
  bed.ask(ada, file(1), "write");
  expect(bed.ask(old, file(1), "read")).toEqual([]);
});

test("the claim of a tenant takes nothing from a mount that comes back later", () => {
  const { table } = withTenants();
  for (const session of [ada, old]) table.claim(session, [{ key: slot, mode: "write" }], () => undefined);
  expect(table.held(old, slot)).toBe("write");
});

test("a listing without leases mistrusts the inodes that another session can change", () => {
  const bed = withTenants();
  bed.ask(ada, file(1), "write");
  expect(bed.table.held(ada, slot)).toBe("write");
  const written = (session: ClientId): boolean[] => [1, 2].map((number) => bed.table.isWrittenByOther(session, file(number)));
  expect(written(old)).toEqual([true, false]);
  bed.ask(old, file(2), "write");
  expect([written(old)[0], written(bob)[1], written(ada)[0]]).toEqual([true, true, false]);
});

test.each([file(7), slot])("a request for key %i recalls all shared leases whole, also its own", (key) => {
  const bed = new Bed();
  for (const session of [ada, bob]) expect(bed.ask(session, file(7), "shared")).toMatchObject([{ key: file(7), mode: "shared" }]);
  const granted = bed.ask(ada, key, "read");
  expect(bed.recalls()).toMatchObject([ada, bob].map((session) => ({ session, key: file(7), mode: "none" })));
  bed.release(bob, file(7));
  expect(granted).toEqual([]);
  bed.release(ada, file(7));
  expect(granted).toHaveLength(1);
});

test("a tenant shares no directory with a session that would not wait for its names", () => {
  const bed = new Bed();
  bed.table.reaches.set(ada, { root: inodeNumber(7, slot), has: (ino) => ino === file(7), isRelated: () => true });
  bed.ask(ada, file(7), "shared");
  expect(bed.ask(bob, file(7), "shared")).toEqual([]);
  expect(bed.recalls()).toMatchObject([{ session: ada, mode: "none" }]);
});

test("a path check joins a shared directory for as long as a change in it is on its way", () => {
  const [bed, name] = [new Bed(), firstNameKey + slot];
  const check = (nowMs: number): LeaseMode => {
    bed.table.nowMs = () => nowMs;
    bed.table.request(bob, { key: file(7), mode: "read", mayShare: true }, () => undefined);
    return bed.table.held(bob, file(7));
  };
  bed.ask(ada, file(7), "shared");
  bed.ask(ada, name, "write");
  bed.table.noteName(ada, inodeNumber(7, slot), true);
  expect([check(5_000), bed.recalls()]).toEqual(["shared", []]);
  bed.release(bob, file(7));
  bed.release(ada, name);
  expect([check(6_000), bed.recalls()]).toMatchObject(["none", [{ session: ada, key: file(7) }]]);
});
