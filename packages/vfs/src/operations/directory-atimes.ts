/**
 * Holds the new access times of directories back for a moment.
 *
 * A walk over a tree would otherwise cost a log entry for each directory, and a commit for every
 * few of them. Held times leave together, and `rm -r` sends none for what it has removed.
 * Invariant: a time is held only under a write lease that nobody else has wanted, and is sent
 * before a recall takes that lease. So other mounts see it. If the lease ends otherwise, the time
 * is lost.
 */
import { CfsError, slotOfKey } from "@cfs/core";
import type { Clock, InodeNumber, LeaseKey, Logger } from "@cfs/core";
import type { Inode, Moment } from "@cfs/namespace";
import type { LazyAtimes } from "../cache/lazy-atimes.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { Leases } from "../leases/leases.ts";

export interface DirectoryAtimesParts {
  readonly state: Pick<PartialState, "leasedInode" | "settle">;
  readonly leases: Pick<Leases, "mayChange" | "wasGivenBack">;
  readonly attempts: Pick<Attempts, "gate">;
  readonly lazyAtimes: LazyAtimes;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Submits the time that `lazyAtimes` has for the inode. */
  readonly send: (inode: Inode) => void;
}

const holdMs = 2_000;
/** To send so many takes the mount some milliseconds, and leaves room for other commands. */
const countMax = 2_048;

export class DirectoryAtimes {
  readonly #parts: DirectoryAtimesParts;
  readonly #held: Set<InodeNumber> = new Set();
  #cancelDue: (() => void) | null = null;

  constructor(parts: DirectoryAtimesParts) {
    this.#parts = parts;
  }

  /** False when the time has to be sent at once. */
  hold(directory: Inode, atime: Moment): boolean {
    const { leases, lazyAtimes, clock } = this.#parts;
    if (leases.wasGivenBack(directory.ino)) return false;
    if (this.#held.size >= countMax) this.sendAll();
    if (!lazyAtimes.keep(directory, atime)) return false;
    this.#held.add(directory.ino);
    this.#cancelDue ??= clock.after(holdMs, () => this.#due());
    return true;
  }

  /** Another mount is about to get the lease on the key. */
  sendUnder(key: LeaseKey): void {
    const slot = slotOfKey(key);
    for (const ino of this.#held) if (slotOfKey(ino) === slot) this.#send(ino);
  }

  sendAll(): void {
    this.#cancelDue?.();
    this.#cancelDue = null;
    for (const ino of this.#held) this.#send(ino);
  }

  #due(): void {
    try {
      this.sendAll();
      this.#parts.state.settle();
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      this.#parts.logger.warn("access times were not sent", { reason: reason.message });
    }
  }

  /** An access time is worth no fetch, and no recall. */
  #send(ino: InodeNumber): void {
    const { state, leases, attempts, lazyAtimes, send } = this.#parts;
    this.#held.delete(ino);
    const inode = attempts.gate === null && leases.mayChange(ino) ? state.leasedInode(ino) : null;
    if (inode === null) lazyAtimes.drop(ino);
    else send(inode);
  }
}
