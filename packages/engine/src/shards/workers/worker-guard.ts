/**
 * Which worker runs the present code, and which workers of this node are stopped.
 *
 * A defect ends the server. If a worker had it, the next start leaves that worker stopped, or it
 * would meet the same data and end the server again. The guard outlives the engines of all epochs.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { CfsError, defects, isDefect } from "@cfs/core";
import type { Attempt, WorkWatch, WorkWatches } from "@cfs/core";

/** One piece of the work of a worker. */
export interface Piece {
  readonly worker: string;
  readonly attempt?: Attempt | undefined;
  readonly onSetback?: (error: CfsError) => void;
}

/** Timers that work has set inherit its context, so the piece is taken out when the work ends. */
const context = new AsyncLocalStorage<{ piece: Piece | null }>();

/** Null outside of all workers. */
export function currentWorker(): string | null {
  return context.getStore()?.piece?.worker ?? null;
}

/** Shows that the present work does not hang. These three do nothing outside of all workers. */
export function noteProgress(): void {
  context.getStore()?.piece?.attempt?.advance();
}

/** For a failure that the present work does not throw, because it goes on with other items. */
export function noteSetback(reason: unknown): void {
  context.getStore()?.piece?.onSetback?.(CfsError.from(reason));
}

/** For a wait by design: for a rate, or for other work that has a watch of its own. */
export function excused<Result>(wait: Promise<Result>): Promise<Result> {
  const end = excuse();
  wait.then(end, end);
  return wait;
}

/** As `excused`, until the result is called. */
export function excuse(): () => void {
  return context.getStore()?.piece?.attempt?.excuse() ?? (() => undefined);
}

export class WorkerGuard {
  readonly #stopped: Map<string, string>;
  readonly #forget: (worker: string) => Promise<void>;
  readonly #watches: WorkWatches | undefined;
  /** By worker. */
  readonly #shares = new Map<string, WorkWatch>();

  /** `stopped` has the defect of each worker. `forget` removes one from where a start reads it. */
  constructor(
    stopped: ReadonlyMap<string, string> = new Map(),
    forget: (worker: string) => Promise<void> = () => Promise.resolve(),
    watches?: WorkWatches,
  ) {
    this.#watches = watches;
    this.#stopped = new Map(stopped);
    this.#forget = forget;
  }

  get stopped(): ReadonlyMap<string, string> {
    return this.#stopped;
  }

  /** For the share of a worker that some node asks of this one. That node notes a failure. */
  run<Result>(worker: string, work: () => Result | Promise<Result>): Promise<Result> {
    const watch = this.#shares.get(worker) ?? this.#watches?.add({ name: worker, task: "works for the server that has this worker" });
    if (watch !== undefined) this.#shares.set(worker, watch);
    const attempt = watch?.begin();
    const running = this.runPiece({ worker, attempt }, work);
    if (attempt !== undefined) running.then(attempt.end, attempt.end);
    return excused(running);
  }

  async runPiece<Result>(piece: Piece, work: () => Result | Promise<Result>): Promise<Result> {
    const { worker } = piece;
    if (this.#stopped.has(worker)) throw new CfsError("IO", `the worker ${worker} is stopped after a defect; see: cfs admin workers`);
    const own: { piece: Piece | null } = { piece };
    return context.run(own, async () => {
      try {
        return await work();
      } catch (reason) {
        // A defect must be heard while the worker is still known.
        if (isDefect(reason)) defects.onDefect?.(reason);
        throw reason;
      } finally {
        own.piece = null;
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
