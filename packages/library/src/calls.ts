/**
 * What each call of a connection passes through.
 *
 * Invariants: no call begins after `end`. No call uses the cache before the leases were checked. A
 * loop of calls that the cache answers still lets the event loop run: otherwise the session would
 * answer no recall, and other clients would wait.
 */
import { setImmediate } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { Awaitable, CachedVfs, Caller, Vfs } from "@cfs/vfs";
import type { Path } from "./api.ts";
import { pathBytes } from "./arguments.ts";
import { hasCode, nodeError } from "./node-errors.ts";
import type { Subject } from "./node-errors.ts";
import { PathWalk } from "./path-walk.ts";

export interface CallsParts {
  readonly vfs: Vfs;
  /** It has its groups, so the vfs judges all that it does. */
  readonly caller: Caller;
  readonly umask: number;
  readonly checkLeases: () => void;
  /** Changes wait for their commit there. Null with the option `writeBehind`. */
  readonly live: Pick<CachedVfs, "swaps" | "whenDurable"> | null;
}

const turnMs = 2;
const walksMax = 64;

/** What all callers of a connection share. */
class Gate {
  readonly ending: AbortController = new AbortController();
  readonly idle: PromiseWithResolvers<void> = Promise.withResolvers();
  runningCount = 0;
  /** Resolves at the next turn of the event loop. Null if no call has come since the last. */
  turn: Promise<void> | null = null;
  turnDueMs = 0;
}

export class Calls {
  readonly vfs: Vfs;
  readonly caller: Caller;
  readonly umask: number;
  readonly #checkLeases: () => void;
  readonly #live: CallsParts["live"];
  readonly #gate: Gate;

  constructor(parts: CallsParts, gate: Gate = new Gate()) {
    this.vfs = parts.vfs;
    this.caller = parts.caller;
    this.umask = parts.umask;
    this.#checkLeases = parts.checkLeases;
    this.#live = parts.live;
    this.#gate = gate;
  }

  /** The same connection for another user. */
  as(caller: Caller): Calls {
    return new Calls({ vfs: this.vfs, caller, umask: this.umask, checkLeases: this.#checkLeases, live: this.#live }, this.#gate);
  }

  get waitsForCommits(): boolean {
    return this.#live !== null;
  }

  get ending(): AbortSignal {
    return this.#gate.ending.signal;
  }

  /** Await it before each step of a call. */
  pace(): Awaitable<void> {
    if (this.#gate.turn === null) {
      this.#gate.turnDueMs = performance.now() + turnMs;
      this.#gate.turn = setImmediate().then(() => void (this.#gate.turn = null));
    } else if (performance.now() > this.#gate.turnDueMs) return this.#gate.turn.then(this.#checkLeases);
    return this.#checkLeases();
  }

  async run<Result>(subject: Subject, work: () => Awaitable<Result>): Promise<Result> {
    this.#gate.runningCount++;
    try {
      if (this.ending.aborted) throw new CfsError("BAD_HANDLE", "the connection is closed");
      return await work();
    } catch (reason) {
      throw nodeError(reason, subject);
    } finally {
      if (--this.#gate.runningCount === 0 && this.ending.aborted) this.#gate.idle.resolve();
    }
  }

  /**
   * As `run`, but it resolves when the servers have the changes: the process may end right then.
   * A server does not name the call whose change it rejects, so all fail that are under way.
   */
  change<Result>(subject: Subject, work: () => Awaitable<Result>): Promise<Result> {
    const live = this.#live;
    if (live === null) return this.run(subject, work);
    return this.run(subject, async () => {
      const { fromNow, newestError } = live.swaps;
      const result = await work();
      await live.whenDurable(fromNow);
      const error = live.swaps.newestError;
      if (error === null || error === newestError) return result;
      throw new CfsError("IO", `the change may not have been stored: ${error.text}`);
    });
  }

  /** As a kernel, it walks again if another client has just removed what the walk had found. */
  async walk<Result>(work: (walk: PathWalk) => Awaitable<Result>): Promise<Result> {
    for (let count = 1; ; count++) {
      await this.pace();
      const walk = new PathWalk(this.vfs, this.caller);
      try {
        return await work(walk);
      } catch (reason) {
        if (count === walksMax || !hasCode(reason, "STALE_HANDLE")) throw reason;
      } finally {
        walk.end();
      }
    }
  }

  /** A whole call that has one path, and changes nothing. */
  at<Result>(syscall: string, path: Path, work: (walk: PathWalk, bytes: string) => Awaitable<Result>): Promise<Result> {
    return this.run([syscall, path], () => this.walk((walk) => work(walk, pathBytes(path))));
  }

  /** A whole call that has one path, and makes one change. */
  changeAt(syscall: string, path: Path, work: (walk: PathWalk, bytes: string) => Awaitable<void>): Promise<void> {
    return this.change([syscall, path], () => this.walk((walk) => work(walk, pathBytes(path))));
  }

  /** Resolves when the calls under way have ended. */
  end(): Promise<void> {
    this.#gate.ending.abort();
    if (this.#gate.runningCount === 0) this.#gate.idle.resolve();
    return this.#gate.idle.promise;
  }
}
