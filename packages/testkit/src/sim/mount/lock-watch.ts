/**
 * Whether locks exclude each other, as somebody sees it who sees all mounts at once, and whether
 * the server serves them in the order in which they were asked for.
 *
 * A mount that stands still may believe in a lock after its session has ended: then it does not
 * count any more. Nor does one that was taken from a suspended session, but then its mount must
 * refuse changes under it.
 */
import { assert } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import type { Sharing } from "@cfs/session/server";
import type { LockRange } from "@cfs/vfs";

import { SafetyViolation } from "../violation.ts";

export interface SeenLock {
  readonly clientId: ClientId;
  readonly ino: InodeNumber;
  readonly range: LockRange;
  /** `suspensionsOf` its session when the program asked for it. */
  readonly suspensions: number;
}

export class LockWatch {
  checkCount = 0;
  readonly #fail: (reason: Error) => void;
  readonly #held: Set<SeenLock> = new Set();
  readonly #ended: Set<ClientId> = new Set();
  readonly #suspensions: Map<ClientId, number> = new Map();
  /** Locks that were held at the same time as one that excludes them. */
  readonly #rivals: Map<SeenLock, SeenLock[]> = new Map();
  /** Those of them under which their mount has allowed a change afterwards. */
  readonly #trusted: Set<SeenLock> = new Set();

  /** `fail` ends the run, also where somebody would catch what is thrown. */
  constructor(fail: (reason: Error) => void) {
    this.#fail = fail;
  }

  /** A program was told that it has the lock. */
  enter(lock: SeenLock): void {
    if (this.#ended.has(lock.clientId)) return;
    this.checkCount++;
    for (const other of [...this.#held].filter((one) => excludes(lock, one))) {
      if (!this.mayBeTaken(lock) && !this.mayBeTaken(other))
        throw new SafetyViolation("exclusion", `${wordsOf(lock)} was given while somebody else has ${wordsOf(other)}`);
      this.#rivals.set(lock, [...(this.#rivals.get(lock) ?? []), other]);
      this.#rivals.set(other, [...(this.#rivals.get(other) ?? []), lock]);
    }
    this.#held.add(lock);
  }

  suspensionsOf(clientId: ClientId): number {
    return this.#suspensions.get(clientId) ?? 0;
  }

  mayBeTaken({ clientId, suspensions }: SeenLock): boolean {
    return this.suspensionsOf(clientId) > suspensions;
  }

  hasRival(lock: SeenLock): boolean {
    return this.#rivals.has(lock);
  }

  /** The mount has allowed a change under a lock that had a rival before that change began. */
  trusted(lock: SeenLock): void {
    this.checkCount++;
    const rival = this.#rivals.get(lock)?.find((other) => this.#trusted.has(other) || !this.mayBeTaken(other));
    if (rival !== undefined) throw new SafetyViolation("taken locks", `${wordsOf(lock)} is valid again after ${wordsOf(rival)}`);
    this.#trusted.add(lock);
  }

  leave(lock: SeenLock): void {
    this.#held.delete(lock);
  }

  sessionEnded(clientId: ClientId): void {
    this.#ended.add(clientId);
    for (const lock of this.#held) if (lock.clientId === clientId) this.#held.delete(lock);
  }

  /** Looks at the order of whole write locks, of which only one can be held at a time. */
  observe(sharing: Sharing): void {
    const { locks } = sharing;
    const suspend = sharing.suspend.bind(sharing);
    sharing.suspend = (client, takenLocks) => {
      this.#suspensions.set(client, this.suspensionsOf(client) + 1);
      suspend(client, takenLocks);
    };
    const queues = new Map<InodeNumber, { readonly session: ClientId }[]>();
    const lock = locks.lock.bind(locks);
    const drop = locks.drop.bind(locks);
    locks.lock = (request, granted) => {
      if (request.kind !== "whole" || request.type !== "write") return lock(request, granted);
      const queue = queues.get(request.ino) ?? [];
      queues.set(request.ino, queue);
      const own = { session: request.owner.session };
      const leave = (): void => void (queue.includes(own) && queue.splice(queue.indexOf(own), 1));
      queue.push(own);
      const cancel = lock(request, () => {
        assert(queue.includes(own), "a lock is given to somebody who waits");
        if (queue[0] !== own)
          this.#fail(new SafetyViolation("order of locks", `inode ${request.ino}: somebody was served before the first one`));
        leave();
        granted();
      });
      return () => {
        leave();
        cancel();
      };
    };
    locks.drop = (session) => {
      for (const queue of queues.values()) queue.splice(0, queue.length, ...queue.filter((waiting) => waiting.session !== session));
      drop(session);
    };
  }
}

function excludes(one: SeenLock, other: SeenLock): boolean {
  return (
    one.ino === other.ino &&
    one.range.kind === other.range.kind &&
    (one.clientId !== other.clientId || one.range.owner !== other.range.owner) &&
    (one.range.type === "write" || other.range.type === "write") &&
    one.range.begin <= other.range.end &&
    other.range.begin <= one.range.end
  );
}

function wordsOf({ clientId, ino, range }: SeenLock): string {
  return `a ${range.type} lock (${range.kind}, ${range.begin} to ${range.end}) on inode ${ino} for client ${clientId.slice(0, 8)}`;
}
