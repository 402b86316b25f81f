/**
 * The loop: one event after the other, with everything that an event set off in promises done
 * before the next one begins.
 *
 * Two ways to run. `runSync` is for worlds of pure cores, which know no promises. `run` is for real
 * drivers: each event is a turn of the machine's event loop of its own, after which the engine
 * empties its microtasks, so a driver's awaits never depend on wall time.
 */
import type { Logger } from "@cfs/core";
import { watchDefects } from "./defect-guard.ts";
import { forbidMachine } from "./determinism-guard.ts";
import { EventQueue } from "./event-queue.ts";
import { SimRandom } from "./sim-random.ts";
import { Trace } from "./trace.ts";

/**
 * Turns that are handed to the event loop at once: it polls the machine after each such batch,
 * which costs as much as many events.
 */
const turnsPerBatch = 64;
const realSetImmediate = setImmediate;

export interface SimulationOptions {
  readonly seed: number;
  readonly trace?: Trace;
}

export function errorOf(reason: unknown): Error {
  return reason instanceof Error ? reason : new Error(String(reason), { cause: reason });
}

/** What a simulated world is made of; processes, disks and networks take their parts from it. */
export class Simulation {
  readonly seed: number;
  readonly queue: EventQueue = new EventQueue();
  readonly random: SimRandom;
  readonly trace: Trace;
  #failure: Error | null = null;
  /** Timers and sockets of the machine have their turn then, such as those of an earlier test. */
  #isBetweenBatches = false;

  constructor(options: SimulationOptions) {
    this.seed = options.seed;
    this.random = new SimRandom(options.seed);
    this.trace = options.trace ?? new Trace();
  }

  get nowUs(): number {
    return this.queue.nowUs;
  }

  /** Puts something that happened into the trace. */
  note(who: number, what: string, ...details: readonly (number | string | boolean | null)[]): void {
    this.trace.event(this.queue.nowUs, who, what, ...details);
  }

  /** A log that goes into the trace, without its debug lines. */
  logger(who: number): Logger {
    const tell = (message: string, fields = {}): void => this.note(who, message, JSON.stringify(fields));
    return { debug: () => undefined, info: tell, warn: tell, error: tell };
  }

  /**
   * Ends the run after the present event; the first failure counts. For what is found where nobody
   * would hear an exception.
   */
  fail(failure: unknown): void {
    this.#failure ??= errorOf(failure);
  }

  /** Until `endUs`, or until `isOver` says so after an event. Throws what an event threw. */
  runSync(endUs: number, isOver: () => boolean = () => false): void {
    const allow = forbidMachine((what) => this.fail(new Error(`${what} was called in a simulation`)));
    try {
      while (this.queue.runNext(endUs)) {
        if (this.#failure !== null) throw this.#failure;
        if (isOver()) return;
      }
      if (this.#failure !== null) throw this.#failure;
    } finally {
      allow();
    }
  }

  async run(endUs: number, isOver: () => boolean = () => false): Promise<void> {
    const allow = forbidMachine(
      (what) => this.fail(new Error(`${what} was called in a simulation`)),
      () => this.#isBetweenBatches,
    );
    const onRejection = (reason: unknown): void => this.fail(reason);
    process.on("unhandledRejection", onRejection);
    const unwatch = watchDefects(onRejection);
    try {
      await this.#turns(endUs, isOver);
    } finally {
      process.off("unhandledRejection", onRejection);
      unwatch();
      allow();
    }
  }

  #turns(endUs: number, isOver: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let isDone = false;
      const turn = (): void => {
        if (isDone) return;
        try {
          if (this.#failure !== null) throw this.#failure;
          if (!isOver() && this.queue.runNext(endUs)) return;
          isDone = true;
          // One more turn: what the last event set off is over then, and its failure known.
          realSetImmediate(() => (this.#failure === null ? resolve() : reject(this.#failure)));
        } catch (reason) {
          isDone = true;
          reject(reason);
        }
      };
      const batch = (): void => {
        realSetImmediate(() => (this.#isBetweenBatches = false));
        for (let count = 0; count < turnsPerBatch; count++) realSetImmediate(turn);
        realSetImmediate(() => {
          this.#isBetweenBatches = true;
          if (!isDone) batch();
        });
      };
      // What the caller has set off belongs to the run. This tick comes after all its microtasks.
      this.#isBetweenBatches = false;
      queueMicrotask(() => process.nextTick(() => (this.#isBetweenBatches = true)));
      batch();
    });
  }
}
