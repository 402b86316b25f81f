/** Runs the errands of one origin: a limited number at once, one for each inode and each key. */
import { CfsError, isDefect, RecentMap } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isPassing } from "@cfs/engine";
import type { OriginNode } from "../origin-node.ts";

export type Subject = InodeNumber | string;

export interface Task {
  /** Its failures count for the first one. */
  readonly subjects: readonly [Subject, ...Subject[]];
  /** Of the oldest change that it is about. */
  readonly serial: number;
  readonly isLarge: boolean;
  /** False if it has done nothing. */
  readonly run: () => Promise<boolean>;
}

/** Some stores keep an empty folder for a minute or two, and refuse its keys meanwhile. */
export class NotYet extends CfsError {}

interface Failure {
  readonly error: CfsError;
  /** In a row. */
  readonly count: number;
  readonly dueMs: number;
}

const runningMax = 64;
const largeMax = 4;
const [pauseMinMs, pauseMaxMs] = [250, 10_000];
/** So many failures in a row are a problem. */
const [failuresMin, notYetMin] = [3, 24];

export class Errands {
  /** Tasks that have done something. */
  doneCount = 0;
  readonly #node: OriginNode;
  readonly #running = new Set<Task>();
  readonly #busy = new Set<Subject>();
  #largeCount = 0;
  #failures = new RecentMap<Subject, Failure>(65_536);
  /** Of any tasks. While it lasts, one at a time runs. */
  #streak: Failure | null = null;
  #ended = Promise.withResolvers<void>();

  constructor(node: OriginNode) {
    this.#node = node;
  }

  /** Of the running tasks. */
  get oldestSerial(): number {
    return Math.min(...[...this.#running].map(({ serial }) => serial));
  }

  /** A task runs that has not failed before, and that can succeed. */
  get hasHope(): boolean {
    return this.#outage === null && [...this.#running].some(({ subjects }) => this.#failures.get(subjects[0]) === undefined);
  }

  get #outage(): Failure | null {
    return this.#streak !== null && this.#streak.count >= failuresMin && this.#streak.error.code === "UNREACHABLE" ? this.#streak : null;
  }

  problemOf(subject: Subject): CfsError | null {
    const failure = this.#failures.get(subject);
    return (
      (failure !== undefined && failure.count >= (failure.error instanceof NotYet ? notYetMin : failuresMin) ? failure : this.#outage)
        ?.error ?? null
    );
  }

  /** All tasks get new attempts. */
  forgive(): void {
    this.#failures = new RecentMap(65_536);
    this.#streak = null;
  }

  /** Resolves when the next task ends. */
  get nextEnd(): Promise<void> {
    return this.#ended.promise;
  }

  get isIdle(): boolean {
    return this.#running.size === 0;
  }

  get isFull(): boolean {
    return this.#running.size >= runningMax;
  }

  /** Does nothing if it is not the turn of the task. */
  start(task: Task): void {
    const { subjects, isLarge } = task;
    const [outage, nowMs] = [this.#outage, this.#node.parts.clock.monotonicMs()];
    if (subjects.some((subject) => this.#busy.has(subject)) || (isLarge && this.#largeCount >= largeMax)) return;
    if ((this.#failures.get(subjects[0])?.dueMs ?? 0) > nowMs || (outage !== null && (outage.dueMs > nowMs || this.#running.size > 0)))
      return;
    for (const subject of subjects) this.#busy.add(subject);
    this.#largeCount += Number(isLarge);
    this.#running.add(task);
    this.#node.own(this.#run(task));
  }

  async #run(task: Task): Promise<void> {
    const [subject] = task.subjects;
    try {
      if (!(await task.run())) return;
      this.doneCount++;
      this.#failures.delete(subject);
      this.#streak = null;
    } catch (reason) {
      if (isDefect(reason) || isPassing(reason)) throw reason;
      this.#failures.set(subject, this.#after(this.#failures.get(subject), CfsError.from(reason)));
      if (!(reason instanceof NotYet)) this.#streak = this.#after(this.#streak, CfsError.from(reason));
      throw reason;
    } finally {
      for (const one of task.subjects) this.#busy.delete(one);
      this.#largeCount -= Number(task.isLarge);
      this.#running.delete(task);
      this.#ended.resolve();
      this.#ended = Promise.withResolvers();
    }
  }

  #after(last: Failure | null | undefined, error: CfsError): Failure {
    const count = (last?.count ?? 0) + 1;
    return { error, count, dueMs: this.#node.parts.clock.monotonicMs() + Math.min(pauseMaxMs, pauseMinMs * 2 ** (count - 1)) };
  }
}
