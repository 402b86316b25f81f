/**
 * One kind of background work: repeats its step, slows down after failures, and tells how it is.
 */
import type { ItemProgress, WorkerReport } from "@cfs/api";
import { BackOff, CfsError, isDefect, progressOf, wallMs } from "@cfs/core";
import type { Clock, Logger, PeriodicWork, Progress, WaitingWork, WorkWatch, WorkWatches } from "@cfs/core";
import type { Team } from "../team.ts";
import type { Walk } from "../walk/walk.ts";
import type { Scheduler } from "./scheduler.ts";
import type { WorkerGuard } from "./worker-guard.ts";

export interface WorkerParts {
  readonly guard: WorkerGuard;
  readonly shards: { readonly team: Pick<Team, "isOver" | "isWhole"> };
  readonly scheduler: Scheduler;
  readonly watches: WorkWatches;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface WorkerPlan {
  /** Part of file names, metrics and commands, so it never changes. */
  readonly name: string;
  /** What it does, for people: "frees what nobody needs". */
  readonly task: string;
  /** Between two steps. Failures double a short one, and cut a long one. */
  readonly intervalMs: number;
  /** "done": the worker rests until something starts it again. */
  readonly step: PeriodicWork;
  /** False only for work that is right while some shards are dark. All other work waits then. */
  readonly needsAllShards?: false;
  /**
   * Its steps give each tenure a turn, and go on between two rosters. The step of any other worker
   * is a pass under one roster, and such a worker rests from the end of that roster to its
   * `resume`.
   */
  readonly isByTenure?: true;
  /** Since this node began to serve. Absent where the work has no size. */
  readonly progress?: () => Pick<Progress, "doneBytes" | "remainingBytes">;
  /** Of a job that is counted in items. Null without one. */
  readonly items?: () => ItemProgress | null;
  /** Jobs that have not ended, where the work has no size in bytes. */
  readonly waitingCount?: () => number;
  /** Changes with progress that none of the figures above shows. */
  readonly doneCount?: () => number;
  /** What is due, where steps can end well although it stays. */
  readonly queue?: () => Iterable<WaitingWork>;
  /** The worker reports its progress, and closes it. */
  readonly walk?: Walk;
  /** True while failures have a cause that the log has told already. */
  readonly isQuiet?: () => boolean;
  /** Makes work that is under way end soon, and resolves when it has. */
  readonly close?: () => Promise<void>;
}

const pauseMsMax = 5_000;
/** So the watch learns soon whether a failure lasts. */
const retryMsMax = 20_000;

export class Worker {
  readonly name: string;
  readonly #parts: WorkerParts;
  readonly #plan: WorkerPlan;
  readonly #pauses: BackOff;
  readonly #watch: WorkWatch;
  #next: { readonly dueMs: number; readonly cancel: () => void } | null = null;
  #running: Promise<void> | null = null;
  /** The roster under which the running step began. */
  #team: WorkerParts["shards"]["team"] | null = null;
  /** The delay of a `resume` that has come during the step. */
  #resumeMs: number | null = null;
  /** Pieces of work under way. The rate counts only time in which there is one. */
  #busyCount = 0;
  #busySinceMs = 0;
  #busyMs = 0;
  #failureCount = 0;
  #last: { readonly error: string; readonly timeMs: number; readonly team: object } | null = null;
  /** A failure counts only under its roster, because its shard may have left since. */
  #failedUnder: WorkerParts["shards"]["team"] | null = null;
  isClosed = false;

  constructor(parts: WorkerParts, plan: WorkerPlan) {
    this.name = plan.name;
    this.#parts = parts;
    this.#plan = plan;
    this.#pauses = new BackOff(plan.intervalMs, Math.max(plan.intervalMs, pauseMsMax));
    const { name, task, progress, items, walk, doneCount, queue } = plan;
    this.#watch = parts.watches.add({
      name,
      task,
      doneCount: () => (progress?.().doneBytes ?? 0) + (items?.()?.doneCount ?? 0) + (walk?.doneCount ?? 0) + (doneCount?.() ?? 0),
      queue: () => (this.isStopped || this.#waitsForShards ? [] : (queue?.() ?? [])),
    });
  }

  get intervalMs(): number {
    return this.#plan.intervalMs;
  }

  get isStopped(): boolean {
    return this.#parts.guard.stopped.has(this.name);
  }

  get #isFailing(): boolean {
    return this.#failedUnder === this.#parts.shards.team;
  }

  get #waitsForShards(): boolean {
    return this.#plan.needsAllShards !== false && !this.#parts.shards.team.isWhole;
  }

  /** A pass still runs whose roster is over. It may read any shard of that roster. */
  get isLate(): boolean {
    return this.#running !== null && this.#plan.isByTenure !== true && this.#team?.isOver === true;
  }

  /** Does nothing while a step runs or waits for its time. */
  start(delayMs: number = this.intervalMs): void {
    if (this.isClosed || this.isStopped || this.#running !== null || this.#next !== null) return;
    const { scheduler, clock } = this.#parts;
    const cancel = scheduler.after(delayMs, () => this.#begin(), delayMs >= this.intervalMs ? "loose" : undefined);
    this.#next = { dueMs: clock.monotonicMs() + delayMs, cancel };
  }

  /** A roster has begun, and may bring work. A further step follows, also if one runs now. */
  resume(delayMs: number = this.intervalMs): void {
    if (this.#running !== null) return void (this.#resumeMs = delayMs);
    const isSoonEnough = (this.#next?.dueMs ?? Infinity) <= this.#parts.clock.monotonicMs() + delayMs;
    if (isSoonEnough && this.#plan.isByTenure === true) return;
    this.#next?.cancel();
    this.#next = null;
    this.start(delayMs);
  }

  #begin(): void {
    this.#next = null;
    const { team } = this.#parts.shards;
    if (this.#waitsForShards || (team.isOver && this.#plan.isByTenure !== true)) return;
    this.#team = team;
    // A defect stays an unhandled rejection, which ends the process.
    this.#running = this.#step();
  }

  async #step(): Promise<void> {
    const result = await this.run(this.#plan.step);
    if (!this.#isFailing) this.#pauses.reset();
    const pauseMs = Math.min(this.#pauses.next(), this.#isFailing ? retryMsMax : Infinity);
    this.#running = null;
    this.#team = null;
    if (result !== "done" || this.#resumeMs !== null) this.start(this.#resumeMs ?? pauseMs);
    this.#resumeMs = null;
  }

  /**
   * Runs a step, or work that an event has caused. Resolves with nothing after a failure, and when
   * the worker is stopped. Rejects only with a defect.
   */
  async run<Result>(work: () => Result | Promise<Result>): Promise<Result | undefined> {
    if (this.isStopped || this.#waitsForShards) return undefined;
    const { guard, clock, logger } = this.#parts;
    const { team } = this.#parts.shards;
    const failuresBefore = this.#failureCount;
    if (this.#busyCount++ === 0) this.#busySinceMs = clock.monotonicMs();
    const attempt = this.#watch.begin();
    try {
      const result = await guard.runPiece({ worker: this.name, attempt, onSetback: (error) => this.noteFailure(error) }, work);
      if (this.#failureCount === failuresBefore) this.#failedUnder = null;
      return result;
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      // The end of a roster is no fault of the worker. Any other cause shows in its next step.
      if (team.isOver) return undefined;
      const error = CfsError.from(reason);
      this.noteFailure(error);
      if (!this.isClosed && this.#plan.isQuiet?.() !== true)
        logger.warn("a worker failed; the server tries again", { worker: this.name, reason: error.message });
      return undefined;
    } finally {
      attempt.end();
      if (--this.#busyCount === 0) this.#busyMs += clock.monotonicMs() - this.#busySinceMs;
    }
  }

  /** For a failure that the work has dealt with by itself. */
  noteFailure(error: CfsError): void {
    const { team } = this.#parts.shards;
    // Each server that leaves can cause a failure, and those of a rolling restart must not add up.
    if (this.#last?.team !== team && !this.#watch.wait.isStuck) this.#watch.forgetFailures();
    this.#watch.fail(error.message);
    this.#failureCount++;
    this.#failedUnder = team;
    this.#last = { error: error.message, timeMs: wallMs(this.#parts.clock), team };
  }

  get report(): Omit<WorkerReport, "node" | "readCount" | "waitedMs" | "isStuck"> {
    const { guard, clock } = this.#parts;
    const { doneBytes = 0, remainingBytes = 0 } = this.#plan.progress?.() ?? {};
    const busyMs = this.#busyMs + (this.#busyCount > 0 ? clock.monotonicMs() - this.#busySinceMs : 0);
    const { remainingMs, ...progress } = progressOf(doneBytes, remainingBytes, busyMs);
    const defect = guard.stopped.get(this.name);
    const items = this.#plan.items?.();
    const activity = this.#busyCount > 0 ? "WORKER_BUSY" : "WORKER_IDLE";
    return {
      name: this.name,
      task: this.#waitsForShards ? `waits for all shards; then it ${this.#plan.task}` : this.#plan.task,
      state: defect !== undefined ? "WORKER_STOPPED" : this.#isFailing ? "WORKER_FAILING" : activity,
      // A stopped worker does not count what waits for it.
      progress: this.#plan.progress === undefined || defect !== undefined ? null : { ...progress, remainingMs: remainingMs ?? 0 },
      ...(items && { items }),
      walkedCount: this.#plan.walk?.doneCount ?? 0,
      waitingCount: this.#plan.waitingCount?.() ?? 0,
      failures: this.#failureCount,
      lastError: defect ?? this.#last?.error ?? "",
      lastErrorMs: defect === undefined ? (this.#last?.timeMs ?? 0) : 0,
    };
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.#parts.watches.remove(this.#watch);
    this.#plan.walk?.close();
    this.#next?.cancel();
    await Promise.all([this.#running, this.#plan.close?.()]);
  }
}
