/**
 * Which worker runs the present code, and which workers of this node are stopped.
 *
 * A defect ends the server. If a worker had it, the next start leaves that worker stopped, or it
 * would meet the same data and end the server again. The guard outlives the engines of all epochs.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { CfsError, defects, isDefect } from "@cfs/core";

/** Timers that work has set inherit its context, so the name is taken out when the work ends. */
const context = new AsyncLocalStorage<{ worker: string | null }>();

/** Null outside of all workers. */
export function currentWorker(): string | null {
  return context.getStore()?.worker ?? null;
}

export class WorkerGuard {
  readonly #stopped: Map<string, string>;
  readonly #forget: (worker: string) => Promise<void>;

  /** `stopped` has the defect of each worker. `forget` removes one from where a start reads it. */
  constructor(stopped: ReadonlyMap<string, string> = new Map(), forget: (worker: string) => Promise<void> = () => Promise.resolve()) {
    this.#stopped = new Map(stopped);
    this.#forget = forget;
  }

  get stopped(): ReadonlyMap<string, string> {
    return this.#stopped;
  }

  /** Also for the share of a worker that another node asks of this one. */
  async run<Result>(worker: string, work: () => Result | Promise<Result>): Promise<Result> {
    if (this.#stopped.has(worker)) throw new CfsError("IO", `the worker ${worker} is stopped after a defect; see: cfs admin workers`);
    const own: { worker: string | null } = { worker };
    return context.run(own, async () => {
      try {
        return await work();
      } catch (reason) {
        // A defect must be heard while the worker is still known.
        if (isDefect(reason)) defects.onDefect?.(reason);
        throw reason;
      } finally {
        own.worker = null;
      }
    });
  }

  /** Returns whether it was stopped. */
  async release(worker: string): Promise<boolean> {
    if (!this.#stopped.has(worker)) return false;
    await this.#forget(worker);
    return this.#stopped.delete(worker);
  }
}
