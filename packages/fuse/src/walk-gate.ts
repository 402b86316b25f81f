/**
 * Keeps path walks out of a directory whose old names the kernel cannot expire yet.
 *
 * Before the kernel uses a cached name, it checks the permissions of the directory. If it has no
 * valid attributes, it sends a GETATTR, and holds no lock for it. The gate delays that reply.
 *
 * A thread that holds the lock of the directory sends the same GETATTR, and the expiry waits for
 * that thread. So the gate asks /proc which kind of thread it has. If /proc does not tell, threads
 * wait until the expiry has stalled. A single thread must then be the holder, and passes. Several
 * wait until the time of the names has ended, which is short in such a mount. Only if that is too
 * far away, they pass one by one.
 * Source: may_lookup() and may_create() in fs/namei.c, fuse_permission() in fs/fuse/dir.c.
 */
import type { Clock } from "@cfs/core";
import { andThen } from "@cfs/vfs";
import type { Awaitable } from "@cfs/vfs";

export interface WalkGateParts {
  readonly clock: Clock;
  /** Null when it cannot be seen. */
  readonly isWalkingPath: (threadId: number, clock: Clock) => Awaitable<boolean | null>;
  /** Another request for the directory waits for the Vfs, so that one may hold the lock. */
  readonly hasOtherRequest: () => boolean;
}

interface Held {
  readonly threadId: number;
  readonly pass: () => void;
}

/** The longest time of a name in a mount that cannot see the threads of its callers. */
export const blindMsMax = 3_000;
export const checkMs = 10;
/** The expiry has stalled after so many checks without progress. */
export const stallChecks = 10;

export class WalkGate {
  readonly #parts: WalkGateParts;
  readonly #namesEndMs: number;
  readonly #walkers: Held[] = [];
  readonly #unknown: Held[] = [];
  #quietChecks = 0;
  #cancelCheck: (() => void) | null = null;
  #isOpen = false;

  constructor(parts: WalkGateParts, namesEndMs: number) {
    this.#namesEndMs = namesEndMs;
    this.#parts = parts;
  }

  /** Resolves when the thread may have the attributes of the directory. */
  pass(threadId: number): Promise<void> {
    return new Promise((pass) => (this.#isOpen ? pass() : this.#sort({ threadId, pass })));
  }

  /** The kernel has expired some names. */
  progressed(): void {
    this.#quietChecks = 0;
  }

  open(): void {
    this.#isOpen = true;
    this.#cancelCheck?.();
    for (const { pass } of [...this.#walkers.splice(0), ...this.#unknown.splice(0)]) pass();
  }

  #sort(held: Held): void {
    const isWalking = this.#parts.isWalkingPath(held.threadId, this.#parts.clock);
    if (isWalking instanceof Promise) isWalking.then((late) => this.#place(held, late), held.pass);
    else this.#place(held, isWalking);
  }

  #place(held: Held, isWalking: boolean | null): void {
    if (isWalking === false || this.#isOpen) return held.pass();
    (isWalking === true ? this.#walkers : this.#unknown).push(held);
    if (isWalking === null) this.#cancelCheck ??= this.#parts.clock.after(checkMs, () => this.#check());
  }

  #check(): void {
    this.#cancelCheck = null;
    const leftMs = this.#namesEndMs - this.#parts.clock.monotonicMs();
    if (leftMs < 0) return this.open();
    // A thread that was still running has a stack now.
    const sorted = this.#unknown
      .splice(0)
      .map((held) => andThen(this.#parts.isWalkingPath(held.threadId, this.#parts.clock), (is) => this.#place(held, is)));
    const late = sorted.filter((one) => one instanceof Promise);
    const count = (): void => this.#countCheck(leftMs);
    if (late.length > 0) Promise.all(late).then(count, count);
    else count();
  }

  #countCheck(leftMs: number): void {
    this.#quietChecks = this.#unknown.length === 0 || this.#parts.hasOtherRequest() ? 0 : this.#quietChecks + 1;
    if (this.#quietChecks < stallChecks || (this.#unknown.length > 1 && leftMs < 2 * blindMsMax)) return;
    this.#quietChecks = 0;
    this.#unknown.shift()?.pass();
  }
}
