/**
 * Runs steps that may find out that they must wait: for a record to be fetched, for a grant, for
 * space.
 *
 * A step is synchronous up to its last change. What it lacks it throws before its first change
 * (miss.ts); then the step is run again from its beginning once that is there. So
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
import type { HandOver } from "../hand-over/hand-over.ts";
import type { Leases } from "../leases/leases.ts";
import { Operation } from "../leases/pins.ts";
import { lackOf, Miss, mustWait, recordMissIn } from "../ports/miss.ts";
import type { Lack, Needed, RecordMiss } from "../ports/miss.ts";
import type { Awaitable } from "../ports/vfs.ts";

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

type AttemptsLeases = Pick<Leases, "acquire" | "run" | "done" | "whenGivenBack" | "isShared" | "isWriter">;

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

  async #resume<T>(first: Lack, step: () => Awaitable<T>, isChange: boolean, isAhead: boolean): Promise<T> {
    const operation = new Operation();
    const run = (): Awaitable<T> => {
      const { gate } = this;
      if (gate === null || isAhead) return this.#leases.run(operation, step);
      // The steps that go ahead may wait for a mount that waits for these leases.
      this.#leases.done(operation);
      return mustWait(() => gate);
    };
    let reason = first;
    try {
      for (let attempt = 0; attempt < attemptsMax; attempt++) {
        try {
          if (attempt >= attemptsBeforeTurn && !isAhead && reason.record !== null && reason.mode === null && operation.pinned.size === 0)
            return await (
              await this.#inTurn(reason, run)
            ).result;
          await this.#waitFor(this.#raised(reason, isChange), operation, attempt, isAhead);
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
  #raised(lack: Lack, isChange: boolean): Lack {
    if (lack.record === null || lack.mode !== "read") return lack;
    return isChange || this.#leases.isWriter(lack.ino) ? { ...lack, mode: "write" } : lack;
  }

  async #waitFor(lack: Lack, operation: Operation, attempt: number, isAhead: boolean): Promise<void> {
    if (lack.record === null) {
      if (lack.isLong) this.#leases.done(operation);
      return this.#wakeable(lack.until());
    }
    if (lack.mode !== null) {
      if (!this.#comesAlong(lack, operation, attempt)) return this.#leases.acquire(operation, lack);
      // A request for the lease alone would wait behind all commands. The fetch can pass them.
      const given = this.#leases.whenGivenBack(lack.ino);
      if (given !== null) return given;
    }
    const missing = this.#neededOf(lack);
    if (operation.pinned.size === 0) while (this.#turn !== null && !isAhead) await this.#turn;
    // Its lease may be gone by now, and a fetch would wait for it out of order.
    else if (!operation.hasPinned(lack.ino)) return this.#leases.acquire(operation, lackOf(missing, "read"));
    await this.#wakeable(this.#fetch(missing, isAhead || lack.mode === "write"));
  }

  /** The shared lease was enough for the step. A fetch for more would wait for its own pin. */
  #neededOf({ record, mode, ino }: RecordMiss): Needed {
    return mode === null && record.kind !== "dirent" && this.#leases.isShared(ino) ? { ...record, mayShare: true } : record;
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
  #comesAlong({ record, mode, ino }: RecordMiss, { pinned }: Operation, attempt: number): boolean {
    const isFetched = !isSlotKey(ino) && (mode === "read" || record.kind !== "xattr");
    return isFetched && pinned.size === 0 && attempt < attemptsBeforePin;
  }

  /**
   * Fetches alone until the step has all its records. The turn ends with the step's synchronous
   * part: what it waits for afterwards may need fetches of others, or its own.
   */
  async #inTurn<T>(first: RecordMiss, step: () => Awaitable<T>): Promise<{ readonly result: Awaitable<T> }> {
    while (this.#turn !== null) await this.#turn;
    let end = (): void => undefined;
    this.#turn = new Promise((resolve) => (end = resolve));
    try {
      let missing = first.record;
      for (let attempt = 0; attempt < attemptsMax; attempt++) {
        await this.#fetch(missing, false);
        try {
          return { result: step() };
        } catch (reason) {
          const miss = recordMissIn(reason);
          if (miss?.mode !== null) throw reason;
          missing = miss.record;
        }
      }
      throw gaveUp();
    } finally {
      this.#turn = null;
      end();
    }
  }
}

/** Rethrows everything else. */
function reasonToWait(reason: unknown): Lack {
  if (reason instanceof Miss) return reason.lack;
  throw reason;
}

function gaveUp(): CfsError {
  return new CfsError("IO", `gave up after ${attemptsMax} attempts: the cache does not keep what the operation needs`);
}
