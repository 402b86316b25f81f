/**
 * The one timer that gives ticks to the awake groups of a node.
 *
 * A lease is as good as the leader's ticks: before it answers by one it has had every tick that is
 * due, also when the process stood still. Followers get one for each timer: fewer ticks only make
 * them wait longer before an election. So do leaders without a lease: after a pause they would
 * resign before they have read an answer, and send all missed heartbeats at once.
 *
 * The wakeful group never sleeps, but it rests when it is alone and has only heartbeats. Then its
 * leader takes several ticks at once. A follower takes its ticks before each message, and its timer
 * comes only when the leader is silent.
 *
 * Invariant: a follower never gets a tick before its time, or a tick for the time before a message
 * after that message. Otherwise it would break its promise to a leader with a lease.
 */
import type { Clock } from "@cfs/core";
import { defaultOptions } from "raft-ts";
import type { MultiRaftOptions } from "./shard-options.ts";

export interface TickerParts {
  readonly clock: Clock;
  readonly isAnyAwake: () => boolean;
  /** The part of this node in the wakeful group, if that has a leader and no other one is awake. */
  readonly loneRole: () => "leader" | "follower" | null;
  /**
   * Gives so many ticks to the leaders with a lease, and so many to all others. `mayWait`: their
   * heartbeats can leave with those of the next call.
   */
  readonly give: (leaderTicks: number, otherTicks: number, mayWait?: boolean) => void;
}

/** Shares of the election timeout. A learner's heartbeats may be two rests of the leader apart. */
const leaderRest = 0.3;
const followerRest = 0.7;

export class Ticker {
  readonly #parts: TickerParts;
  readonly #tickMs: number;
  readonly #hasLeases: boolean;
  readonly #electionTicks: number;
  #cancel: (() => void) | null = null;
  /** Up to where ticks were given, by the clock. */
  #tickedMs = 0;
  /** Timers since the last work. */
  #calmCount = 0;
  #rest: "leader" | "follower" | null = null;
  #isStopped = false;

  constructor(parts: TickerParts, { tickMs, raft }: Pick<MultiRaftOptions, "tickMs" | "raft">) {
    this.#parts = parts;
    this.#tickMs = tickMs;
    this.#hasLeases = raft.readMode === "lease";
    this.#electionTicks = raft.electionTicks ?? defaultOptions.electionTicks;
  }

  get isResting(): boolean {
    return this.#rest !== null;
  }

  /** Starts the timer if a group is awake. */
  watch(): void {
    if (this.#cancel !== null || !this.#parts.isAnyAwake()) return;
    this.#tickedMs = this.#parts.clock.monotonicMs();
    this.#later();
  }

  /** There is other work than a heartbeat. To be called before another group counts as awake. */
  stir(): void {
    this.#calmCount = 0;
    if (this.#rest === null) return;
    this.#payOwed();
    this.#rest = null;
    this.#later();
  }

  /** To be called before a message is taken, and before an answer by a lease. */
  pay(): void {
    if (!this.#hasLeases || !this.#parts.isAnyAwake()) return;
    // Each ping of a mount comes by here, and would wake all followers.
    this.#payOwed(this.#rest === "leader");
    if (this.#rest === "follower") this.#later();
  }

  #payOwed(mayWait = false): void {
    const owed = this.#owedTicks();
    const sendsWaiting = this.#rest === "leader" && !mayWait;
    if (owed > 0 || sendsWaiting) this.#parts.give(owed, this.#rest === null ? 0 : Math.min(owed, this.#ticksOf(followerRest)), mayWait);
  }

  #owedTicks(): number {
    // A timer comes a rounding error early now and then.
    const owed = Math.floor((this.#parts.clock.monotonicMs() - this.#tickedMs) / this.#tickMs + 1e-6);
    this.#tickedMs += owed * this.#tickMs;
    // After that many every lease is over.
    return Math.min(owed, 2 * this.#electionTicks);
  }

  #ticksOf(share: number): number {
    return Math.max(1, Math.floor(share * this.#electionTicks));
  }

  #later(): void {
    this.#cancel?.();
    this.#cancel = null;
    if (this.#isStopped || !this.#parts.isAnyAwake()) return;
    const ticks = this.#rest === null ? 1 : this.#ticksOf(this.#rest === "leader" ? leaderRest : followerRest);
    this.#cancel = this.#parts.clock.after(ticks * this.#tickMs, () => this.#onTimer());
  }

  #onTimer(): void {
    if (this.#rest === null) this.#parts.give(this.#hasLeases ? this.#owedTicks() : 1, 1);
    else this.#payOwed();
    // The timer of a resting follower means that the leader is silent.
    const role = this.#hasLeases && this.#rest !== "follower" ? this.#parts.loneRole() : null;
    this.#calmCount = role === null ? 0 : this.#calmCount + 1;
    this.#rest = this.#calmCount > 2 * this.#electionTicks ? role : null;
    // The next tick of a follower is a whole tick after this one.
    if (this.#rest === "follower") this.#tickedMs = this.#parts.clock.monotonicMs();
    this.#later();
  }

  stop(): void {
    this.#isStopped = true;
    this.#rest = null;
    this.#later();
  }
}
