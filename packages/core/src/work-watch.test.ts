import { expect, test } from "vitest";
import { CfsError } from "./errors.ts";
import { Periodic } from "./periodic.ts";
import { silentLogger } from "./ports.ts";
import { ManualClock } from "./testing/manual-clock.ts";
import { WorkWatches } from "./work-watch.ts";
import type { WaitingWork, WatchPlan } from "./work-watch.ts";

function watched(plan: Partial<WatchPlan> = {}) {
  const clock = new ManualClock();
  const watch = new WorkWatches(clock).add({ name: "packer", task: "packs", ...plan });
  /** Returns the seconds at which the verdict has changed. */
  const changes = (seconds: number, each: (second: number) => void = () => undefined): number[] => {
    const found: number[] = [];
    for (let [second, wasStuck] = [0, watch.wait.isStuck]; second <= seconds; second++, clock.advance(1_000)) {
      each(second);
      if (watch.wait.isStuck !== wasStuck) found.push(second);
      wasStuck = watch.wait.isStuck;
    }
    return found;
  };
  return { watch, changes };
}

test.each([
  [1, 40, 620],
  [23, 46, 667],
  [60, 120, 690],
])("work that fails every %i s between successes is stuck from %i s on without a break, and ends by itself", (every, begin, end) => {
  const { watch, changes } = watched();
  const each = (second: number): void => {
    const attempt = watch.begin();
    if (second <= 600 && second % every === 0) watch.fail(`IO: at ${second}`);
    attempt.end();
    if (second === 600) expect(watch.wait).toMatchObject({ waitedMs: 600_000, error: `IO: at ${600 - (600 % every)}` });
  };
  expect(changes(900, each)).toEqual([begin, end]);
  expect(watch.wait).toMatchObject({ waitedMs: 0, error: "" });
});

test("short outages and rare failures are no alarm", () => {
  const { watch, changes } = watched();
  expect(changes(3_600, (second) => void (second % 150 < 30 && watch.fail("IO")))).toEqual([]);
});

test("attempts that take long to fail add up", () => {
  const { watch, changes } = watched();
  let attempt = watch.begin();
  const each = (second: number): void => {
    if (second === 0 || second % 95 > 0) return;
    watch.fail("TIMED_OUT");
    attempt.end();
    attempt = watch.begin();
  };
  expect(changes(900, each)).toEqual([285]);
});

test("a failure whose retry is far away is stuck until then", () => {
  const { watch, changes } = watched();
  watch.fail("IO", 3_600_000);
  expect(changes(3_600)).toEqual([180]);
});

test("an attempt that hangs is stuck, whatever other attempts do", () => {
  const { watch, changes } = watched();
  const hung = watch.begin();
  const each = (second: number): void => (second === 400 ? hung : watch.begin()).end();
  expect(changes(500, each)).toEqual([180, 400]);
});

test("slow work and a wait by design are not stuck, until they stop", () => {
  let count = 0;
  const { watch, changes } = watched({ doneCount: () => count });
  const attempt = watch.begin();
  expect(changes(1_000, (second) => void (second % 170 === 0 && attempt.advance()))).toEqual([]);
  expect(changes(1_000, (second) => void (second % 170 === 0 && count++))).toEqual([]);
  const end = attempt.excuse();
  expect(changes(1_000)).toEqual([]);
  end();
  expect(changes(1_000)).toEqual([180]);
});

test("a queue is as old as its oldest work, however many others pass", () => {
  let queue: WaitingWork[] = [];
  const { watch, changes } = watched({ queue: () => queue });
  expect(changes(999, (second) => void (queue = [{ id: Math.floor(second / 100) }]))).toEqual([]);
  expect(changes(300, (second) => void (queue = [{ id: -second }, { id: "old", cause: "it is locked" }]))).toEqual([184]);
  expect(watch.wait.error).toBe("it is locked");
});

test("a queue that cannot be read is stuck, and throws nothing", () => {
  const damaged = (): never => {
    throw new CfsError("CORRUPT", "a record");
  };
  const { watch, changes } = watched({ queue: damaged, doneCount: damaged });
  watch.begin();
  expect([changes(60), watch.wait.error]).toEqual([[40], "CORRUPT: a record"]);
});

test("periodic work of a server is stuck when it fails or hangs, until it succeeds", async () => {
  const manual = new ManualClock();
  const clock = Object.assign(manual, { watches: new WorkWatches(manual) });
  let work = (): Promise<void> => Promise.reject(new CfsError("IO", "no"));
  const periodic = new Periodic({ clock, logger: silentLogger }, { intervalMs: 1_000, failure: "looking failed" }, () => work());
  periodic.start();
  await clock.run(45_000);
  expect(clock.watches.waits).toMatchObject([{ name: "housekeeping", isStuck: true, error: "looking failed: IO: no" }]);
  work = () => Promise.resolve();
  await clock.run(1_000);
  expect(clock.watches.waits).toEqual([]);
  const hang = Promise.withResolvers<void>();
  work = () => hang.promise;
  await clock.run(182_000);
  expect(clock.watches.waits).toMatchObject([{ isStuck: true, error: "" }]);
  hang.resolve();
  await periodic.close();
  expect(clock.watches.waits).toEqual([]);
});
