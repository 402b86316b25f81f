/**
 * A mount that gets a contested lease back keeps it for a turn, unless it is idle. To pass a lease
 * on takes some milliseconds, so mounts that passed it after each call would do little else.
 */
import { RecentMap, slotOfKey } from "@cfs/core";
import type { Clock, LeaseKey } from "@cfs/core";
import { pauseMs, rememberedMax } from "./runs.ts";
import { guesses } from "./switch.ts";

export const turnMs = 50;
/** A turn ends after so long without a use. */
const idleMs = 4;
/** A lease is contested for so long after another mount has taken it. */
export const contestedMs = 10_000;

/** A lease that has lasted two turns is not being passed back and forth. */
export const steadyMs: number = 2 * turnMs;

interface Turn {
  readonly beginMs: number;
  usedMs: number;
}

interface Contest {
  atMs: number;
  /** When the last turn ended, if this mount has made a change in it. */
  changedMs: number;
}

export class Turns {
  readonly #clock: Clock;
  readonly #turns: Map<LeaseKey, Turn> = new Map();
  /** Null until the first one. That of a slot counts for each of its inodes. */
  #contests: RecentMap<LeaseKey, Contest> | null = null;
  /** Fetches under a lease that are on their way, and when the last one was answered. */
  #fetchCount = 0;
  #fetchedMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  begin(key: LeaseKey): void {
    const nowMs = this.#clock.monotonicMs();
    if (guesses.areOn) this.#turns.set(key, { beginMs: nowMs, usedMs: nowMs });
  }

  use(key: LeaseKey): void {
    if (this.#turns.size === 0) return;
    const turn = this.#turns.get(key) ?? this.#turns.get(slotOfKey(key));
    if (turn !== undefined) turn.usedMs = this.#clock.monotonicMs();
  }

  /** A mount that waits for the server is not idle. */
  busyUntil(fetched: Promise<unknown>): void {
    if (this.#turns.size === 0) return;
    this.#fetchCount++;
    const end = (): void => {
      this.#fetchCount--;
      this.#fetchedMs = this.#clock.monotonicMs();
    };
    fetched.then(end, end);
  }

  /** Another mount wants the lease. False if it can have it; else calls `again` later. */
  delays(key: LeaseKey, again: () => void): boolean {
    const turn = this.#turns.get(key);
    if (turn === undefined) return false;
    const nowMs = this.#clock.monotonicMs();
    const usedMs = this.#fetchCount > 0 ? nowMs : Math.max(turn.usedMs, this.#fetchedMs);
    const leftMs = Math.min(turn.beginMs + turnMs, usedMs + idleMs) - nowMs;
    if (leftMs > 0) this.#clock.after(leftMs, again);
    else this.end(key);
    return leftMs > 0;
  }

  has(key: LeaseKey): boolean {
    return this.#turns.has(key);
  }

  end(key: LeaseKey): void {
    this.#turns.delete(key);
  }

  clear(): void {
    this.#turns.clear();
  }

  /** Another mount takes the lease. `wasChanged`: this one has made a change under it. */
  contest(key: LeaseKey, wasChanged: boolean): void {
    const atMs = this.#clock.monotonicMs();
    if (guesses.areOn) (this.#contests ??= new RecentMap(rememberedMax)).set(key, { atMs, changedMs: wasChanged ? atMs : -Infinity });
  }

  isContested(key: LeaseKey, withinMs: number = contestedMs): boolean {
    return this.#isRecent(key, "atMs", withinMs);
  }

  /** This mount will change the inode again, so a lease to read would have to go back at once. */
  isWriter(key: LeaseKey): boolean {
    return this.#isRecent(key, "changedMs", pauseMs);
  }

  #isRecent(key: LeaseKey, field: keyof Contest, withinMs: number): boolean {
    if (this.#contests === null) return false;
    const atMs = Math.max(this.#contests.get(key)?.[field] ?? -Infinity, this.#contests.get(slotOfKey(key))?.[field] ?? -Infinity);
    return atMs > -Infinity && this.#clock.monotonicMs() < atMs + withinMs;
  }
}
