/**
 * Work that is done again and again, with a pause after each time. In a server, the status shows it
 * as the worker "housekeeping" when it is stuck.
 */
import { isDefect } from "./defects.ts";
import { CfsError } from "./errors.ts";
import type { Clock, Logger } from "./ports.ts";
import type { WorkWatch } from "./work-watch.ts";

export interface PeriodicParts {
  readonly clock: Pick<Clock, "after" | "watches">;
  readonly logger: Pick<Logger, "warn">;
}

export interface PeriodicOptions {
  /** From the end of one time to the begin of the next, milliseconds. The timer is loose. */
  readonly intervalMs: number;
  /**
   * What the log says when a promise of the work rejects. The work is done again all the same,
   * except after a defect: that stays an unhandled rejection, which ends the process.
   */
  readonly failure: string;
  /** What makes it stuck. Default: failures, and a time that does not end. */
  readonly stuckBy?: "failures" | "nothing";
}

/** "done": it is not done again until the next `start`. */
export type PeriodicWork = () => void | "done" | Promise<void | "done">;

export const housekeeping: string = "looks after servers, drives, sessions and certificates";

export class Periodic {
  readonly #parts: PeriodicParts;
  readonly #options: PeriodicOptions;
  readonly #work: PeriodicWork;
  #cancel: (() => void) | null = null;
  #running: Promise<void> | null = null;
  /** While it runs, and while its last time has failed. */
  #watch: WorkWatch | null = null;
  #isClosed = false;

  constructor(parts: PeriodicParts, options: PeriodicOptions, work: PeriodicWork) {
    this.#parts = parts;
    this.#options = options;
    this.#work = work;
  }

  /** Does nothing where it has begun already, or is closed. */
  start(delayMs: number = this.#options.intervalMs): void {
    if (this.#isClosed || this.#running !== null) return;
    const pace = delayMs === this.#options.intervalMs ? "loose" : undefined;
    this.#cancel ??= this.#parts.clock.after(delayMs, () => this.#run(), pace);
  }

  #run(): void {
    this.#cancel = null;
    const result = this.#work();
    if (result instanceof Promise) this.#running = this.#ended(result);
    else if (result !== "done") this.start();
  }

  async #ended(work: Promise<void | "done">): Promise<void> {
    const { failure, intervalMs, stuckBy } = this.#options;
    if (stuckBy !== "nothing") this.#watch ??= this.#parts.clock.watches?.add({ name: "housekeeping", task: housekeeping }) ?? null;
    const attempt = stuckBy === undefined ? this.#watch?.begin() : undefined;
    let hasFailed = false;
    const result = await work.catch((reason: unknown) => {
      if (isDefect(reason)) throw reason;
      // Work that a stop cuts short is no reason for alarm.
      if (this.#isClosed) return;
      const { message } = CfsError.from(reason);
      hasFailed = true;
      this.#watch?.fail(`${failure}: ${message}`, intervalMs);
      this.#parts.logger.warn(failure, { reason: message });
    });
    attempt?.end();
    // Each time does all of the work, so its success ends the wait.
    if (!hasFailed) this.#unwatch();
    this.#running = null;
    if (result !== "done") this.start();
  }

  #unwatch(): void {
    if (this.#watch !== null) this.#parts.clock.watches?.remove(this.#watch);
    this.#watch = null;
  }

  /** Resolves when what runs has ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel?.();
    await this.#running;
    this.#unwatch();
  }
}
