/**
 * The one rule that says whether background work is stuck (docs/internals/workers.md#stuck-work).
 * It knows no cause: work is stuck if it fails again and again, or waits without a sign of
 * progress.
 *
 * Invariant: no success ends a row of failures, because it may be of other work, or of a step that
 * did nothing. The failures must stay away. Pure: it has no timer, and looks when it is asked.
 */
import { isDefect } from "./defects.ts";
import { CfsError } from "./errors.ts";
import type { Clock } from "./ports.ts";

/** How one kind of work stands. */
export interface WorkWait {
  readonly name: string;
  readonly task: string;
  /** The age of its oldest work that has failed, or has shown no progress since. */
  readonly waitedMs: number;
  readonly isStuck: boolean;
  /** Why it waits. Empty if that is not known. */
  readonly error: string;
}

/** Work that is due in a queue. */
export interface WaitingWork {
  /** It stays the same until this work makes progress. */
  readonly id: unknown;
  /** Its last attempt has failed so. */
  readonly error?: string;
  /** What people read if it is stuck without an error. */
  readonly cause?: string;
}

export interface WatchPlan {
  /** Part of metrics and of the subject of a reason, so it never changes. */
  readonly name: string;
  /** What it does, for people: "frees deleted data". */
  readonly task: string;
  /** Any change is progress of all attempts. */
  readonly doneCount?: () => number;
  /** Without what waits by design. */
  readonly queue?: () => Iterable<WaitingWork>;
}

/** With the 30 s for which a notice is held back, this stays below five minutes. */
export const stuckAfterMs: number = 180_000;
/** Failures count once in this time, so a short outage counts once. */
const failureEveryMs = 20_000;
const failureCountMin = 3;
/** Longer than the pause of any worker before it tries again. */
const rememberMs = 90_000;
/** A row has ended when its longest pause has passed so many times. */
const quietPauses = 3;
/** A queue may have to look at each shard. */
const queueEveryMs = 4_000;
const errorCharsMax = 500;

/** Work under way. */
export class Attempt {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #excuseCount = 0;
  #advancedMs: number;
  readonly end: () => void;

  constructor(clock: Pick<Clock, "monotonicMs">, end: () => void) {
    this.#clock = clock;
    this.#advancedMs = clock.monotonicMs();
    this.end = end;
  }

  /** Its last sign of progress. */
  get advancedMs(): number {
    return this.#excuseCount > 0 ? Infinity : this.#advancedMs;
  }

  advance(): void {
    this.#advancedMs = this.#clock.monotonicMs();
  }

  /** It waits by design until the result is called. */
  excuse(): () => void {
    this.#excuseCount++;
    return () => {
      this.#excuseCount--;
      this.advance();
    };
  }
}

interface Failures {
  readonly firstMs: number;
  readonly lastMs: number;
  readonly countedMs: number;
  readonly count: number;
  readonly longestPauseMs: number;
  /** The work is not tried again before this. */
  readonly retryAtMs: number;
  readonly error: string;
}

/** A damaged record must not take the status away. */
function orAtFault<Result>(look: () => Result, instead: (error: CfsError) => Result): Result {
  try {
    return look();
  } catch (reason) {
    if (isDefect(reason)) throw reason;
    return instead(CfsError.from(reason));
  }
}

export class WorkWatch {
  readonly name: string;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #plan: WatchPlan;
  readonly #attempts = new Set<Attempt>();
  #failures: Failures | null = null;
  #done = { count: 0, atMs: -Infinity };
  /** By id, the oldest first. */
  #queued = new Map<unknown, { readonly seenMs: number; readonly cause: string }>();
  #queueDueMs = -Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">, plan: WatchPlan) {
    this.name = plan.name;
    this.#clock = clock;
    this.#plan = plan;
  }

  begin(): Attempt {
    const attempt: Attempt = new Attempt(this.#clock, () => void this.#attempts.delete(attempt));
    this.#attempts.add(attempt);
    return attempt;
  }

  /** An attempt calls it before its `end`. `retryMs` is needed for a pause of over a minute. */
  fail(error: string, retryMs = 0): void {
    const nowMs = this.#clock.monotonicMs();
    const first = { firstMs: nowMs, lastMs: nowMs, countedMs: nowMs, count: 1, longestPauseMs: 0 };
    const row = this.#failures === null || this.#quietMs(this.#failures, nowMs) > rememberMs ? first : this.#failures;
    this.#failures = {
      ...row,
      ...(nowMs - row.countedMs >= failureEveryMs && { countedMs: nowMs, count: row.count + 1 }),
      lastMs: nowMs,
      longestPauseMs: Math.max(row.longestPauseMs, nowMs - row.lastMs),
      retryAtMs: nowMs + retryMs,
      error: error.slice(0, errorCharsMax).toWellFormed(),
    };
  }

  /** Only for who knows that all work that has failed is done, or gone. */
  forgetFailures(): void {
    this.#failures = null;
  }

  #doneCount(): number {
    return orAtFault(
      () => this.#plan.doneCount?.() ?? 0,
      () => this.#done.count,
    );
  }

  /** The last progress of the attempt that has waited longest. */
  #advancedMs(nowMs: number): number {
    const count = this.#attempts.size === 0 ? this.#done.count : this.#doneCount();
    if (count !== this.#done.count) this.#done = { count, atMs: nowMs };
    return Math.max(
      this.#done.atMs,
      [...this.#attempts].reduce((oldest, one) => Math.min(oldest, one.advancedMs), nowMs),
    );
  }

  /** The time of an attempt that shows nothing does not count: it may be about to fail. */
  #quietMs({ retryAtMs }: Failures, nowMs: number): number {
    return this.#advancedMs(nowMs) - retryAtMs;
  }

  #lookAtQueue(nowMs: number): void {
    const { queue } = this.#plan;
    if (queue === undefined || nowMs < this.#queueDueMs) return;
    this.#queueDueMs = nowMs + queueEveryMs;
    const before = this.#queued;
    const all = orAtFault<WaitingWork[]>(
      () => [...queue()],
      ({ message }) => [{ id: message, error: message }],
    );
    for (const { error = "" } of all) if (error !== "") this.fail(error);
    const seen = all.map(({ id, cause = "" }) => [id, { seenMs: before.get(id)?.seenMs ?? nowMs, cause }] as const);
    this.#queued = new Map(seen.sort(([, one], [, other]) => one.seenMs - other.seenMs));
  }

  #failuresNow(nowMs: number): Failures | null {
    const row = this.#failures;
    if (row === null) return null;
    return this.#quietMs(row, nowMs) < Math.min(rememberMs, Math.max(failureEveryMs, quietPauses * row.longestPauseMs)) ? row : null;
  }

  get wait(): WorkWait {
    const nowMs = this.#clock.monotonicMs();
    this.#lookAtQueue(nowMs);
    const { firstMs = nowMs, count = 0, retryAtMs = 0, lastMs = 0, error = "" } = this.#failuresNow(nowMs) ?? {};
    const { seenMs = nowMs, cause = "" } = this.#queued.values().next().value ?? {};
    const silentSinceMs = Math.min(seenMs, this.#advancedMs(nowMs));
    const waitsForRetry = retryAtMs > lastMs && nowMs - firstMs >= stuckAfterMs;
    const isStuck = count >= failureCountMin || waitsForRetry || nowMs - silentSinceMs >= stuckAfterMs;
    const waitedMs = Math.floor(nowMs - Math.min(firstMs, silentSinceMs));
    return { name: this.name, task: this.#plan.task, waitedMs, isStuck, error: error || (isStuck ? cause : "") };
  }
}

function worseOf(one: WorkWait, other: WorkWait): WorkWait {
  return (Number(other.isStuck) - Number(one.isStuck) || other.waitedMs - one.waitedMs) > 0 ? other : one;
}

/** All background work of a server or a pool. */
export class WorkWatches {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #all = new Set<WorkWatch>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  add(plan: WatchPlan): WorkWatch {
    const watch = new WorkWatch(this.#clock, plan);
    this.#all.add(watch);
    return watch;
  }

  remove(watch: WorkWatch): void {
    this.#all.delete(watch);
  }

  /** One for each name: its watch that is worst off. */
  get waits(): WorkWait[] {
    const all = Array.from(this.#all, ({ wait }) => wait);
    return Array.from(Map.groupBy(all, ({ name }) => name).values(), (same) => same.reduce(worseOf));
  }
}
