/**
 * Runs steps that may find out that they must wait: for a record to be fetched, for a grant, for
 * space.
 *
 * A step is synchronous up to its last change. What it lacks it throws before its first change
 * (NotCached, MustWait); then the step is run again from its beginning once that is there. So
 * between a check and the change that relies on it nothing else runs.
 *
 * Operations that need more records together than the cache holds evict each other's. One that has
 * tried for long gets a turn: until its step has run, the others fetch nothing. So one after the
 * other is done, as long as the cache holds what a single one needs.
 *
 * An operation that has leases pinned waits for no turn, and for other leases only in their order:
 * other mounts may wait for what it has.
 */
import { CfsError, isSlotKey } from "@cfs/core";
import { NotCached } from "@cfs/namespace";
import { Operation } from "../cache/pins.ts";
import type { HandOver } from "../hand-over/hand-over.ts";
import { inodeOfRecord, NotLeased } from "../leases/leases.ts";
import type { Leases, Needed } from "../leases/leases.ts";
import type { Awaitable } from "../vfs.ts";
import { MustWait } from "./must-wait.ts";

/**
 * Far more than any step needs; a cache so small that it evicts what was just fetched would run in
 * circles.
 */
const attemptsMax = 10_000;
/**
 * So often an operation tries beside the others before it asks for a turn: more than nearly any
 * needs that nobody disturbs.
 */
const attemptsBeforeTurn = 100;

/** So often a lease that came with a record may be gone again before the step ran. */
const attemptsBeforePin = 8;

type AttemptsLeases = Pick<Leases, "acquire" | "run" | "done" | "isRecalled" | "isShared" | "isWriter">;

export class Attempts {
  readonly #fetch: (missing: Needed, forChange: boolean) => Promise<void>;
  readonly #leases: AttemptsLeases;
  readonly #handOver: HandOver | undefined;
  readonly #sleepers: Set<() => void> = new Set();
  /** Resolves when the one that has a turn has run; null while nobody has one. */
  #turn: Promise<void> | null = null;
  /** While it is set, only `runAhead` runs steps. It resolves when it is null again. */
  gate: Promise<void> | null = null;

  constructor(fetch: (missing: Needed, forChange: boolean) => Promise<void>, leases: AttemptsLeases, handOver?: HandOver) {
    this.#handOver = handOver;
    this.#fetch = fetch;
    this.#leases = leases;
  }

  /**
   * `isChange`: the step will change what it reads first, so it asks for leases to write at once.
   */
  run<T>(step: () => Awaitable<T>, isChange = false): Awaitable<T> {
    if (this.gate === null) return this.#run(step, isChange, false);
    const later = this.#handOver?.bound(step) ?? step;
    return this.gate.then(() => this.run(later, isChange));
  }

  /** Runs a step that makes a change, although the gate is closed. It waits for no other step. */
  runAhead<T>(step: () => Awaitable<T>): Awaitable<T> {
    return this.#run(step, true, true);
  }

  #run<T>(step: () => Awaitable<T>, isChange: boolean, isAhead: boolean): Awaitable<T> {
    try {
      return step();
    } catch (reason) {
      return this.#resume(reasonToWait(reason), this.#handOver?.bound(step) ?? step, isChange, isAhead);
    }
  }

  async #resume<T>(first: Reason, step: () => Awaitable<T>, isChange: boolean, isAhead: boolean): Promise<T> {
    const operation = new Operation();
    const run = (): Awaitable<T> => {
      const { gate } = this;
      if (gate === null || isAhead) return this.#leases.run(operation, step);
      // The steps that go ahead may wait for a mount that waits for these leases.
      this.#leases.done(operation);
      throw new MustWait(() => gate);
    };
    let reason = first;
    try {
      for (let attempt = 0; attempt < attemptsMax; attempt++) {
        try {
          if (attempt >= attemptsBeforeTurn && !isAhead && reason instanceof NotCached && operation.pinned.size === 0)
            return await (
              await this.#inTurn(reason, run)
            ).result;
          await this.#waitFor(isChange || this.#willChange(reason) ? toChange(reason) : reason, operation, attempt, isAhead);
          return await run();
        } catch (next) {
          reason = reasonToWait(next);
        }
      }
    } finally {
      this.#leases.done(operation);
    }
    throw gaveUp();
  }

  /**
   * Where this mount and others take turns in making changes, a lease to read alone would have to
   * be given back at once.
   */
  #willChange(reason: Reason): boolean {
    return reason instanceof NotLeased && this.#leases.isWriter(reason.ino);
  }

  async #waitFor(reason: Reason, operation: Operation, attempt: number, isAhead: boolean): Promise<void> {
    if (reason instanceof MustWait && reason.isLong) this.#leases.done(operation);
    if (reason instanceof MustWait) return this.#wakeable(reason.until());
    if (reason instanceof NotLeased && !this.#comesAlong(reason, operation, attempt)) return this.#leases.acquire(operation, reason);
    const missing = this.#neededOf(reason);
    if (operation.pinned.size === 0) while (this.#turn !== null && !isAhead) await this.#turn;
    else if (!operation.hasPinned(inodeOfRecord(missing))) {
      // Its lease may be gone by now, and a fetch would wait for it out of order.
      return this.#leases.acquire(operation, new NotLeased("read", missing));
    }
    // A fetch for a change joins no prefetch, which would wait for the gate.
    await this.#wakeable(this.#fetch(missing, isAhead || (reason instanceof NotLeased && reason.mode === "write")));
  }

  /** The shared lease was enough for the step. A fetch for more would wait for its own pin. */
  #neededOf(reason: NotCached | NotLeased): Needed {
    const { missing } = reason;
    const isShared = reason instanceof NotCached && missing.kind !== "dirent" && this.#leases.isShared(missing.ino);
    return isShared ? { ...missing, mayShare: true } : missing;
  }

  /** Runs the steps that wait again. One may do without what it waits for, if that is dark now. */
  wake(): void {
    for (const wake of this.#sleepers) wake();
  }

  #wakeable(wait: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (): boolean => this.#sleepers.delete(resolve);
      this.#sleepers.add(resolve);
      wait.then(resolve, reject).then(end, end);
    });
  }

  /**
   * Whether a fetch is enough. Not for an operation that has leases already, which others may wait
   * for, or that somebody else was faster than.
   */
  #comesAlong({ missing, mode, ino }: NotLeased, { pinned }: Operation, attempt: number): boolean {
    const isFetched = !isSlotKey(ino) && (mode === "read" || missing.kind !== "xattr");
    return isFetched && pinned.size === 0 && attempt < attemptsBeforePin && !this.#leases.isRecalled(ino);
  }

  /**
   * Fetches alone until the step has all its records. The turn ends with the step's synchronous
   * part: what it waits for afterwards may need fetches of others, or its own.
   */
  async #inTurn<T>(first: NotCached, step: () => Awaitable<T>): Promise<{ readonly result: Awaitable<T> }> {
    while (this.#turn !== null) await this.#turn;
    let end = (): void => undefined;
    this.#turn = new Promise((resolve) => (end = resolve));
    try {
      let { missing } = first;
      for (let attempt = 0; attempt < attemptsMax; attempt++) {
        await this.#fetch(missing, false);
        try {
          return { result: step() };
        } catch (reason) {
          if (!(reason instanceof NotCached)) throw reason;
          missing = reason.missing;
        }
      }
      throw gaveUp();
    } finally {
      this.#turn = null;
      end();
    }
  }
}

type Reason = NotCached | NotLeased | MustWait;

/** Rethrows everything else. */
function reasonToWait(reason: unknown): Reason {
  if (reason instanceof NotCached || reason instanceof NotLeased || reason instanceof MustWait) return reason;
  throw reason;
}

function toChange(reason: Reason): Reason {
  return reason instanceof NotLeased ? new NotLeased("write", reason.missing) : reason;
}

function gaveUp(): CfsError {
  return new CfsError("IO", `gave up after ${attemptsMax} attempts: the cache does not keep what the operation needs`);
}
