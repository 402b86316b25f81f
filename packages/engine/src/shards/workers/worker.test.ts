import { CfsError, defects, silentLogger, WorkWatches } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, onTestFinished, test } from "vitest";
import { Scheduler } from "./scheduler.ts";
import { currentWorker, excused, noteProgress, noteSetback, WorkerGuard } from "./worker-guard.ts";
import { Worker } from "./worker.ts";
import type { WorkerPlan } from "./worker.ts";

function workerOf(plan: Pick<WorkerPlan, "step" | "progress">, guard = new WorkerGuard()) {
  const clock = new ManualClock();
  const shards = { team: { isOver: false, isWhole: true } };
  const watches = new WorkWatches(clock);
  const worker = new Worker(
    { guard, shards, watches, scheduler: new Scheduler(clock), clock, logger: silentLogger },
    { name: "mover", task: "moves", intervalMs: 100, ...plan },
  );
  return { clock, worker, shards, watches };
}

async function runFor(clock: ManualClock, ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 100) await clock.run(100);
}

test("failures double the pause, a success ends that, and the last error stays", async () => {
  const times: number[] = [];
  const { clock, worker } = workerOf({
    step: () => {
      if (times.push(clock.monotonicMs()) <= 3) throw new CfsError("IO", `attempt ${times.length}`);
    },
  });
  worker.start();
  await runFor(clock, 500);
  expect(worker.report).toMatchObject({ state: "WORKER_FAILING", failures: 3, lastError: "IO: attempt 3" });
  await runFor(clock, 500);
  expect(times.slice(1, 6).map((time, at) => time - (times[at] ?? 0))).toEqual([100, 200, 400, 100, 100]);
  expect(worker.report).toMatchObject({ state: "WORKER_IDLE", failures: 3, lastError: "IO: attempt 3" });
  await worker.close();
});

test("the rate counts only the time in which the worker was busy", async () => {
  const { clock, worker } = workerOf({ step: () => "done", progress: () => ({ doneBytes: 1000, remainingBytes: 3000 }) });
  clock.advance(60_000);
  await worker.run(() => {
    clock.advance(2_000);
    expect(worker.report.state).toBe("WORKER_BUSY");
  });
  expect(worker.report.progress).toEqual({
    doneBytes: 1000,
    remainingBytes: 3000,
    totalBytes: 4000,
    bytesPerSecond: 500,
    remainingMs: 6000,
  });
});

test("a defect is heard with its worker, also where the work would hide it", async () => {
  const heard: unknown[] = [];
  defects.onDefect = ({ message }) => heard.push([currentWorker(), message]);
  onTestFinished(() => void (defects.onDefect = null));
  const { worker } = workerOf({ step: () => "done" });
  await worker.run(() => Promise.reject(new TypeError("hidden")).catch((reason: unknown) => CfsError.from(reason)));
  await expect(worker.run(() => Promise.reject(new RangeError("thrown")))).rejects.toThrow(RangeError);
  const later = Promise.withResolvers<void>();
  await worker.run(() => void later.promise.then(() => CfsError.from(new TypeError("after the work"))));
  later.resolve();
  await later.promise;
  expect(heard).toEqual([
    ["mover", "hidden"],
    ["mover", "thrown"],
    [null, "after the work"],
  ]);
});

test("a stopped worker does nothing, for no node, until it is released", async () => {
  const forgotten: string[] = [];
  const guard = new WorkerGuard(new Map([["mover", "it broke"]]), async (name) => void forgotten.push(name));
  let count = 0;
  const { clock, worker } = workerOf({ step: () => void count++ }, guard);
  worker.start();
  await worker.run(() => count++);
  await expect(guard.run("mover", () => count++)).rejects.toThrow("stopped after a defect");
  await runFor(clock, 300);
  expect([count, worker.report.state, worker.report.lastError]).toEqual([0, "WORKER_STOPPED", "it broke"]);
  expect([await guard.release("mover"), await guard.release("mover"), forgotten]).toEqual([true, false, ["mover"]]);
  worker.start();
  await runFor(clock, 300);
  expect(count).toBe(3);
  await worker.close();
});

test("a worker that swallows its errors and looks idle in between is stuck, also after the next roster", async () => {
  let count = 0;
  const { clock, worker, shards, watches } = workerOf({
    step: () => void (count++ % 200 === 0 && noteSetback(new CfsError("IO", "no punch"))),
  });
  worker.start();
  await runFor(clock, 50_000);
  expect([worker.report.state, watches.waits]).toMatchObject(["WORKER_IDLE", [{ isStuck: true, error: "IO: no punch" }]]);
  shards.team = { isOver: false, isWhole: true };
  await runFor(clock, 20_000);
  expect(watches.waits).toMatchObject([{ isStuck: true }]);
  await worker.close();
  expect(watches.waits).toEqual([]);
});

test("the failures of a rolling restart do not add up", () => {
  const { clock, worker, shards, watches } = workerOf({ step: () => "done" });
  for (let server = 0; server < 6; server++, clock.advance(25_000)) {
    worker.noteFailure(new CfsError("UNREACHABLE", "a server has left"));
    shards.team = { isOver: false, isWhole: true };
    expect(watches.waits).toMatchObject([{ isStuck: false }]);
  }
});

test("a long step is stuck only where it neither shows progress nor waits by design", async () => {
  const { clock, worker, watches } = workerOf({ step: () => "done" });
  const after = async (ms: number): Promise<boolean> => (clock.advance(ms), watches.waits.some(({ isStuck }) => isStuck));
  await worker.run(async () => {
    expect(await after(170_000)).toBe(false);
    noteProgress();
    expect(await after(170_000)).toBe(false);
    expect(await excused(Promise.resolve().then(() => after(3_600_000)))).toBe(false);
    expect(await after(180_000)).toBe(true);
  });
  expect(await after(0)).toBe(false);
});

test("the share that a node does for the worker of another one is watched", async () => {
  const clock = new ManualClock();
  const [watches, hang] = [new WorkWatches(clock), Promise.withResolvers<void>()];
  const share = new WorkerGuard(new Map(), undefined, watches).run("tier-uploader", () => hang.promise);
  clock.advance(180_000);
  expect(watches.waits).toMatchObject([{ name: "tier-uploader", isStuck: true }]);
  hang.resolve();
  await share;
  expect(watches.waits).toMatchObject([{ isStuck: false }]);
});

test("a pass that outlasts its roster is repeated, and an old failure does not show", async () => {
  const passes: PromiseWithResolvers<"done">[] = [];
  const { clock, worker, shards } = workerOf({ step: () => passes[passes.push(Promise.withResolvers()) - 1].promise });
  worker.start();
  await runFor(clock, 100);
  worker.noteFailure(new CfsError("IO", "of a shard that leaves"));
  shards.team.isOver = true;
  shards.team = { isOver: false, isWhole: true };
  worker.resume();
  expect([worker.isLate, worker.report.state]).toEqual([true, "WORKER_BUSY"]);
  passes[0].resolve("done");
  await runFor(clock, 300);
  expect([worker.isLate, passes.length]).toEqual([false, 2]);
});
