/** The ledger equals a count of all versions, and its cost follows the change. */
import { inodeNumber, rootInode, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { ledgerKeys, listSnapshots, listVersionedKeys, regionBytes } from "@cfs/namespace";
import type { Command, SnapshotChange } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test, vi } from "vitest";
import type { Shards } from "../../shards/shards.ts";
import { Views } from "../../shards/views/views.ts";
import { FreeingBed } from "../../testing/freeing-bed.ts";
import { HeldCount } from "./held-count.ts";
import { HeldSpace } from "./held-space.ts";
import { SnapshotTenants } from "./snapshot-tenants.ts";
import { Trimmer } from "./trimmer.ts";
import { VersionSweeper } from "./version-sweeper.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const node = { type: "makeNode", parent: rootInode, mode: 0o755, umask: 0, rdev: 0, target: null, ...change } as const;
/** A snapshot of it shows no file. */
const aside = inodeNumber(99_000, 0);
const clock = systemClock();

const offer = (calls: unknown) => Object.assign(() => calls, { ofInode: () => calls });
const nonZero = (pairs: Iterable<readonly [number, number]>) => new Map([...pairs].filter(([, bytes]) => bytes > 0));

class Bed extends FreeingBed {
  /** The server dies after so many. */
  commitsLeft = Infinity;
  #cut = 0;

  constructor(version?: number) {
    super(version);
    this.must({ ...node, name: "aside" as Name, ino: aside, kind: "directory" });
  }

  /** Each use is that of a new leader. */
  get shards(): Shards {
    const { state, kv } = this;
    const commit = async (command: Command) => (this.commitsLeft-- > 0 ? this.must(command) : Promise.reject(new Error("killed")));
    const machine = { store: () => kv.write(state.encodeDirty()), space: kv };
    const first = { id: 1, state, machine, isLed: true, appliedIndex: 0, commit, mustLead: () => 0, turn: (work: () => unknown) => work() };
    return { first, list: [first], team: { nodes: [1] }, ofInode: () => first, onRoster: () => 0, offer } as unknown as Shards;
  }

  step(step: SnapshotChange): void {
    this.must({ type: "changeSnapshots", change: step });
  }

  snapshot(root: InodeNumber = rootInode): number {
    const cut = ++this.#cut;
    this.step({ kind: "keep", cut });
    this.step({ kind: "add", snapshot: { name: `${cut}` as Name, cut, root, path: "/", timeMs: 0, isScheduled: false } });
    return cut;
  }

  drop(cut: number): void {
    this.step({ kind: "remove", name: `${cut}` as Name });
    this.step({ kind: "drop", cuts: [cut] });
  }

  punch(ino: InodeNumber, offsetBytes: number, lengthBytes: number): void {
    this.must({ type: "allocate", ino, action: "punch", keepSize: true, offsetBytes, lengthBytes, ...change });
  }

  async count() {
    const { shards } = this;
    await new VersionSweeper(shards).round();
    const space = new HeldSpace({ shards, views: new Views(shards), snapshots: { list: () => listSnapshots(this.state) }, clock });
    await space.passIfDue();
    const { totalBytes, ownBytes, isCurrent } = await space.everywhere(0);
    return { totalBytes, ownBytes: nonZero(ownBytes), isCurrent };
  }

  /** Each has lost 100 bytes since two snapshots. */
  changedFiles(count: number): InodeNumber[] {
    const inos = Array.from({ length: count }, () => this.file(1));
    this.snapshot();
    this.snapshot();
    for (const ino of inos) this.punch(ino, 0, 100);
    return inos;
  }
}

async function expectRight(bed: Bed): Promise<void> {
  const counted = await bed.count();
  const views = new Views(bed.shards);
  const trimmer = new Trimmer(views, await listSnapshots(bed.state));
  const whole = new HeldCount({ trimmer, tenants: new SnapshotTenants(views), named: new Map(), clock }, bed.state);
  for (const key of await listVersionedKeys(bed.state, "E", "G", 10_000)) await whole.addRecord(key, "here");
  await whole.addShared();
  expect(counted).toEqual({ totalBytes: whole.holding.totalBytes, ownBytes: nonZero(whole.holding.ownBytes), isCurrent: true });
  expect(whole.unshown).toEqual([]);
}

test("through random changes it stays right, and leaves no record behind", async () => {
  const kinds = fc.constantFrom("punch", "punch", "punch", "clone", "snapshot", "snapshot", "drop", "count", "count", "race");
  const property = fc.asyncProperty(fc.array(fc.tuple(kinds, fc.nat(999), fc.nat(999)), { minLength: 40 }), async (steps) => {
    const bed = new Bed();
    const inos = [bed.file(18), bed.file(1), bed.file(3)];
    for (const [kind, one, other] of steps) {
      const [ino, { kept }] = [inos[one % inos.length] ?? rootInode, bed.state.versions.cuts];
      const punch = (): void => bed.punch(ino, (other % 7) * 700_000, other % 5 === 0 ? 40 * regionBytes : 1 + 1_000 * one);
      if (kind === "punch") punch();
      if (kind === "clone") inos.push(bed.clone(ino));
      if (kind === "snapshot") bed.snapshot(one % 3 === 0 ? aside : rootInode);
      if (kind === "drop" && kept.length > 0) bed.drop(kept[one % kept.length] ?? 0);
      if (kind === "count") await expectRight(bed).then(() => bed.restart());
      if (kind !== "race") continue;
      const counting = bed.count();
      for (let turn = 0; turn < other; turn++) await Promise.resolve();
      punch();
      await counting;
    }
    await expectRight(bed);
    for (const cut of bed.state.versions.cuts.kept) bed.drop(cut);
    await bed.count();
    expect([await bed.problems(), await bed.kv.scan({ begin: ledgerKeys.holding, end: "w", limit: 1 })]).toEqual([[], []]);
  });
  await fc.assert(property, { numRuns: 15, seed: 1, endOnFailure: true });
});

async function costsAt(count: number): Promise<Record<string, number>> {
  const bed = new Bed();
  const oldest = bed.snapshot();
  const [first = rootInode] = bed.changedFiles(count);
  await bed.count();
  const changes = {
    start: () => undefined,
    overwrite: () => bed.punch(first, 100, 7),
    clone: () => bed.remove(bed.clone(bed.file(2))),
    schedule: () => bed.drop(bed.snapshot()),
    expiry: () => bed.drop(oldest),
  };
  const costs: Record<string, number> = {};
  for (const [name, make] of Object.entries(changes)) {
    make();
    await new VersionSweeper(bed.shards).round();
    bed.restart();
    await bed.count();
    costs[name] = bed.readCount;
  }
  await expectRight(bed);
  return costs;
}

test("no change costs more among ten times the versions", async () => {
  const small = await costsAt(64);
  expect(await costsAt(640)).toEqual(small);
  expect(Math.max(...Object.values(small))).toBeLessThan(200);
});

test("the first count ends although each leader makes only one commit", async () => {
  const bed = new Bed();
  bed.changedFiles(300);
  for (let tenure = 0; tenure < 6; tenure++) {
    bed.commitsLeft = 1;
    await Promise.allSettled([bed.count()]);
    bed.restart();
  }
  bed.commitsLeft = 0;
  expect((await bed.count()).totalBytes).toBe(30_000);
  await expectRight(bed);
});

test.each(Object.entries(ledgerKeys))("a damaged or lost %s frees nothing, and is right after a scrub", async (_name, begin) => {
  for (const value of [Uint8Array.of(9), null]) {
    const bed = new Bed();
    const [first = rootInode] = bed.changedFiles(20);
    await bed.count();
    bed.punch(first, 100, 7);
    bed.restart();
    bed.kv.write((await bed.kv.scan({ begin, end: "w", limit: 1 })).map(({ key }) => ({ key, value })));
    bed.restart();
    await bed.count();
    bed.drop(1);
    bed.must({ type: "setScrub", scrub: { checkedMs: 5, isScrubbed: true, passed: 0, beganMs: 0 } });
    expect(await bed.count()).toEqual({ totalBytes: 2_007, ownBytes: new Map([[2, 2_007]]), isCurrent: true });
  }
});

const scrubbed = { type: "setScrub", scrub: { checkedMs: 5, isScrubbed: true, passed: 0, beganMs: 0 } } as const;

test("the recount after a scrub goes in slices, and each also counts what has changed", async () => {
  const bed = new Bed();
  const inos = bed.changedFiles(2_200);
  expect(await bed.count()).toMatchObject({ totalBytes: 220_000, isCurrent: true });
  bed.must(scrubbed);
  bed.punch(inos[2_199], 100, 7);
  expect(await bed.count()).toMatchObject({ totalBytes: 220_007, isCurrent: false });
  bed.restart();
  expect(await bed.count()).toMatchObject({ totalBytes: 220_007, isCurrent: true });
});

test("the last figure stands while a ledger is built again", async () => {
  const bed = new Bed();
  bed.changedFiles(20);
  await bed.count();
  bed.restart();
  bed.kv.write((await bed.kv.scan({ begin: ledgerKeys.holding, end: "w", limit: 1 })).map(({ key }) => ({ key, value: null })));
  bed.must(scrubbed);
  const [{ shards }, shown] = [bed, new Set<number>()];
  const space = new HeldSpace({ shards, views: new Views(shards), snapshots: { list: () => listSnapshots(bed.state) }, clock });
  vi.spyOn(shards.first, "mustLead").mockImplementation(() => void shown.add(space.totalBytes));
  await space.passIfDue();
  expect([...shown]).toEqual([2_000]);
});

test("older rules store no ledger, and count the same", async () => {
  const bed = new Bed(10);
  bed.changedFiles(70);
  expect([(await bed.count()).totalBytes, bed.state.ledger.head]).toEqual([7_000, null]);
});

test("the next leader goes on with the search for homes", async () => {
  const bed = new Bed();
  bed.changedFiles(600);
  for (let tenure = 0; tenure < 3; tenure++) await new VersionSweeper(bed.shards).round(1);
  expect(bed.state.versions.cuts.isAdopted).toBe(true);
});
