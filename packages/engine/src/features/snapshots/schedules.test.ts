/** Schedules under a manual clock, with a list in place of the snapshots. */
import { CfsError, inodeNumber, rootInode, silentLogger } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { rulesVersionMax, snapshotsMax } from "@cfs/namespace";
import type { Inode, Schedule, Snapshot } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test } from "vitest";
import { Schedules } from "./schedules.ts";
import type { SchedulesParts } from "./schedules.ts";

const hourMs = 3_600_000;
const hourly = { everyMs: hourMs, keepCount: 3, keepDailyCount: 2 };
const data = inodeNumber(5, 0);

class Bed {
  all: Snapshot[] = [];
  /** The directories in the root. */
  readonly names = new Map<InodeNumber, string>([[data, "data"]]);
  readonly records = new Map<InodeNumber, Schedule>();
  readonly clock = new ManualClock({ startMs: Date.UTC(2027, 0, 1, 0, 30) });
  /** How wrong the wall clock is. */
  skewMs = 0;
  isOverQuota = false;
  schedules = this.started();
  #cut = 0;

  #nowMs(): number {
    return this.clock.monotonicMs() + this.skewMs;
  }

  add(name: string, root: InodeNumber, isScheduled: boolean, path = "/data"): Snapshot {
    const snapshot = { name: name as Name, cut: ++this.#cut, root, path, timeMs: this.#nowMs(), isScheduled };
    this.all = [...this.all, snapshot];
    return snapshot;
  }

  started(): Schedules {
    const snapshots: SchedulesParts["snapshots"] = {
      list: async () => this.all,
      create: async ({ name, isScheduled }, findRoot) => {
        if (this.all.length >= snapshotsMax) throw new CfsError("NO_SPACE", "too many");
        const { root, path } = await findRoot(1);
        return { snapshot: this.add(name, root, isScheduled, path), unflushed: [] };
      },
      remove: async (name) => {
        const found = this.all.find((one) => one.name === name) ?? expect.unreachable();
        this.all = this.all.filter((one) => one !== found);
        return found;
      },
    };
    return new Schedules({
      shards: { pinned: { team: { isCoordinator: true, mustLast: () => undefined } } as never, onRoster: () => undefined },
      snapshots,
      views: {
        inode: async (_cut, ino) => (this.names.has(ino) ? ({ ino, nlink: 2, parent: rootInode } as Inode) : null),
        nameInHome: async (_cut, { ino }) => this.names.get(ino) as Name,
        dirent: async (_cut, _parent, wanted) => {
          const ino = [...this.names].find(([, name]) => name === wanted)?.[0];
          return ino === undefined ? null : { ino, kind: "directory" };
        },
        list: () => expect.unreachable(),
      },
      read: async () => [...this.records.values()],
      change: async (change) =>
        change.kind === "schedule"
          ? this.records.set(change.schedule.root, change.schedule)
          : change.kind === "unschedule" && this.records.delete(change.root),
      clock: {
        wallTime: () => ({ sec: Math.floor(this.#nowMs() / 1000), nsec: 0 }),
        monotonicMs: () => this.clock.monotonicMs(),
        after: () => expect.unreachable(),
      },
      rulesVersion: () => rulesVersionMax,
      mustHaveSpace: async () => {
        if (this.isOverQuota) throw new CfsError("NO_SPACE", "over quota");
      },
      logger: silentLogger,
    });
  }

  /** A step now, and one after each half hour. Returns the names. */
  async run(hours: number): Promise<string[]> {
    await this.schedules.step();
    for (let step = 0; step < 2 * hours; step++) {
      this.clock.advance(hourMs / 2);
      await this.schedules.step();
    }
    return this.all.map(({ name }) => name.replace("auto-data-2027-", ""));
  }
}

async function scheduled(): Promise<Bed> {
  const bed = new Bed();
  await bed.schedules.set({ ...hourly, root: data, path: "/data" });
  return bed;
}

test("the newest and the first of each day stay, and so do those of people and of other directories", async () => {
  const bed = await scheduled();
  bed.add("auto-data-mine", data, false);
  bed.add("other", rootInode, true);
  expect(await bed.run(1)).toEqual(["auto-data-mine", "other", "01-01-003000", "01-01-010000"]);
  expect(await bed.run(55)).toEqual([
    "auto-data-mine",
    "other",
    "01-02-000000",
    "01-03-000000",
    "01-03-060000",
    "01-03-070000",
    "01-03-080000",
  ]);
});

test("a restart makes no second snapshot, and a long outage makes one and deletes by count", async () => {
  const bed = await scheduled();
  const before = await bed.run(2);
  bed.schedules = bed.started();
  expect(await bed.run(0)).toEqual(before);
  bed.clock.advance(100 * 24 * hourMs);
  bed.schedules = bed.started();
  expect(await bed.run(0)).toEqual([...before, "04-11-023000"]);
});

test("a clock that jumps neither empties the schedule nor stops it", async () => {
  const bed = await scheduled();
  await bed.run(2);
  bed.skewMs = 300 * 24 * hourMs;
  expect(await bed.run(0)).toEqual(["01-01-003000", "01-01-010000", "01-01-020000", "10-28-023000"]);
  bed.skewMs = 0;
  expect(await bed.run(3)).toEqual(["01-01-003000", "10-28-023000", "01-01-030000", "01-01-040000", "01-01-050000"]);
});

test("a snapshot that somebody has deleted does not come back before its time", async () => {
  const bed = await scheduled();
  await bed.run(0);
  bed.all = [];
  expect(await bed.run(0)).toEqual([]);
  expect(await bed.run(0.5)).toEqual(["01-01-010000"]);
});

test("a schedule follows a rename; without its directory it warns, and deletes nothing", async () => {
  const bed = await scheduled();
  await bed.run(1);
  bed.names.set(data, "ne w\xff");
  const before = await bed.run(1);
  expect(bed.all.at(-1)).toMatchObject({ name: "auto-new-2027-01-01-020000", path: "/ne w\xff" });
  bed.names.delete(data);
  expect(await bed.run(100)).toEqual(before);
  expect(bed.schedules.warnings).toEqual([expect.stringContaining("schedule of /ne w\\xff fails: its directory has been deleted")]);
  expect(await bed.schedules.list()).toMatchObject([{ path: "/ne w\xff" }]);
  bed.names.set(inodeNumber(6, 0), "ne w\xff");
  await bed.schedules.set({ ...hourly, root: inodeNumber(6, 0), path: "/ne w\xff" });
  expect([bed.schedules.warnings, bed.records.size]).toEqual([[], 1]);
  expect(await bed.run(5)).toEqual(expect.arrayContaining(before));
  await bed.schedules.remove(inodeNumber(6, 0));
  expect(await bed.run(0)).toEqual(await bed.run(5));
  expect(bed.records.size).toBe(0);
});

test("a schedule passes to a new directory with its path, and the old snapshots stay", async () => {
  const bed = await scheduled();
  const before = await bed.run(1);
  bed.names.delete(data);
  await bed.run(1);
  bed.names.set(inodeNumber(6, 0), "data");
  expect(await bed.run(6)).toEqual([...before, "01-01-033000", "01-01-060000", "01-01-070000", "01-01-080000"]);
  expect([bed.schedules.warnings, [...bed.records.keys()]]).toEqual([[], [inodeNumber(6, 0)]]);
});

test("at the limit a schedule replaces its own snapshots, or else warns until there is room", async () => {
  const bed = await scheduled();
  await bed.run(0);
  while (bed.all.length < snapshotsMax) bed.add(`hand${bed.all.length}`, data, false);
  await bed.run(2);
  expect([bed.schedules.warnings, bed.all[0]?.isScheduled]).toEqual([[expect.stringContaining("too many")], true]);
  bed.all = bed.all.slice(0, -3);
  expect((await bed.run(8)).slice(-3)).toEqual(["01-01-080000", "01-01-090000", "01-01-100000"]);
  expect([bed.schedules.warnings, bed.all.length]).toEqual([[], snapshotsMax]);
});

test.each([0, hourMs])("the forecast is what a schedule deletes when it is set after %i ms", async (laterMs) => {
  const bed = new Bed();
  const schedule = { root: data, path: "/data", everyMs: hourMs, keepCount: 9, keepDailyCount: 0 };
  await bed.schedules.set(schedule);
  for (let hour = 0; hour < 5; hour++) {
    bed.clock.advance(hourMs);
    await bed.schedules.step();
  }
  bed.clock.advance(laterMs);
  const before = [...bed.all];
  const count = await bed.schedules.expiredCountOf({ ...schedule, keepCount: 2 });
  await bed.schedules.set({ ...schedule, keepCount: 2 });
  await bed.schedules.step();
  expect(before.filter((one) => !bed.all.includes(one))).toHaveLength(count);
});

test("no series of longer periods makes a snapshot sooner, also across restarts, and the schedule goes on", () =>
  fc.assert(
    fc.asyncProperty(fc.array(fc.tuple(fc.nat(600_000), fc.nat(hourMs)), { maxLength: 30, size: "max" }), async (changes) => {
      const [changed, untouched] = [new Bed(), new Bed()];
      const schedule = { root: data, path: "/data", everyMs: hourMs, keepCount: 999, keepDailyCount: 0 };
      for (const bed of [changed, untouched]) await bed.schedules.set({ ...schedule }).then(() => bed.run(0));
      for (const [moreMs, waitMs] of changes) {
        schedule.everyMs += moreMs;
        await changed.schedules.set({ ...schedule });
        changed.schedules = changed.started();
        for (const bed of [changed, untouched]) await bed.run(0).then(() => bed.clock.advance(waitMs));
        expect(changed.all.length).toBeLessThanOrEqual(untouched.all.length);
      }
      const count = changed.all.length;
      changed.clock.advance(2 * schedule.everyMs);
      expect(await changed.run(0)).toHaveLength(count + 1);
    }),
    { seed: 1, numRuns: 200 },
  ));

test("over its quota a schedule warns and keeps what it has, until a lower count frees space", async () => {
  const bed = await scheduled();
  const before = await bed.run(2);
  bed.isOverQuota = true;
  expect([await bed.run(9), bed.schedules.warnings]).toEqual([before, [expect.stringContaining("over quota")]]);
  await bed.schedules.set({ ...hourly, root: data, path: "/data", keepCount: 1, keepDailyCount: 0 });
  expect(await bed.run(0)).toEqual(before.slice(-1));
  bed.isOverQuota = false;
  expect([await bed.run(0.5), bed.schedules.warnings]).toEqual([["01-01-120000"], []]);
});
