/**
 * How much a mount may have on its way: about what has become durable in one second.
 *
 * A mount gives a lease back behind all its commands, so others wait for its backlog. On a slow
 * link a limit in bytes would be a minute. As in TCP, the window starts small, grows while commands
 * come back quickly, and starts small again after a pause. One command at a time is timed.
 *
 * When the servers are the limit, the window is their rate. Each command then gets a delay that
 * grows with the backlog, as in ZFS and RocksDB. It equals that rate at three quarters.
 * Otherwise the window is only a lower bound of their rate, and the delays begin when it is full.
 */
import type { Clock } from "@cfs/core";

/** The amounts are bytes, or commands of one kind. */
export interface WindowShape {
  readonly backlogMs: number;
  readonly firstAmount: number;
  readonly amountMin: number;
}

const wireShape: WindowShape = { backlogMs: 1_000, firstAmount: 2 << 20, amountMin: 256 << 10 };
/**
 * Deleted files that have extents. Each is a few bytes on the wire, but a server with a cold state
 * reads a dozen records for it.
 */
export const freeingShape: WindowShape = { backlogMs: 500, firstAmount: 256, amountMin: 64 };
/** A link can pass a small burst much faster than a stream. */
const growthMax = 4;
/** After so long without commands, the mount may be on another network. */
const idleMs = 5_000;
/**
 * A chain of transactions takes three commits in a row, however short it is. A smaller window makes
 * it no quicker, and each of its commands dearer. So it gets that many times as long.
 */
const chainCommits = 3;

/** Delays begin at this part of the window. */
const calmShare = 1 / 2;
/** A command is delayed at most so many times as long as the servers need for it. */
const slowdownMax = 4;
/** Delays drain an over-full window, so no single call waits for a shrunk one, or a late commit. */
const overfillMax = 2;

export class SendWindow {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #shape: WindowShape;
  amount: number;
  /** The command that is timed, 0 for none, and what was on its way with it. */
  #seq = 0;
  #aheadAmount = 0;
  /** When that command was submitted, or when the last one became durable. */
  #atMs = 0;
  #commits = 1;
  /** The last timed command was slow, so the window is a measured rate. */
  #isTight = false;

  constructor(clock: Pick<Clock, "monotonicMs">, shape: WindowShape = wireShape) {
    this.#shape = shape;
    this.amount = shape.firstAmount;
    this.#clock = clock;
  }

  /** Beyond this, calls wait for progress. */
  get amountMax(): number {
    return overfillMax * this.amount;
  }

  /** For a command of this amount. `aheadAmount` includes it. */
  delayMs(amount: number, aheadAmount: number): number {
    const share = aheadAmount / (this.#isTight ? this.amount : this.amountMax);
    if (share <= calmShare) return 0;
    const slowdown = share >= 1 ? slowdownMax : Math.min(slowdownMax, (share - calmShare) / (1 - share));
    return (slowdown * this.#commits * this.#shape.backlogMs * amount) / this.amount;
  }

  /** `aheadAmount` includes the command. `isInGroup`: it is a write that can share a segment. */
  submitted(seq: number, aheadAmount: number, isInChain = false, isInGroup = false): void {
    // A chain or a group becomes durable at once. The next command has little ahead, and so proves
    // no rate.
    const provesMore = (isInChain || isInGroup) && aheadAmount > this.amount && this.#aheadAmount < this.amount / 2;
    if (isInChain || this.#seq === 0) this.#commits = isInChain ? chainCommits : 1;
    if (this.#seq !== 0 && !provesMore) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#atMs > idleMs) [this.amount, this.#isTight] = [Math.min(this.amount, this.#shape.firstAmount), false];
    [this.#seq, this.#aheadAmount, this.#atMs] = [seq, aheadAmount, nowMs];
  }

  progress(durableSeq: number): void {
    if (this.#seq === 0 || durableSeq < this.#seq) return;
    const nowMs = this.#clock.monotonicMs();
    const factor = Math.min(growthMax, (this.#commits * this.#shape.backlogMs) / (nowMs - this.#atMs));
    this.amount = Math.max(factor < 1 ? this.#shape.amountMin : this.amount, this.#aheadAmount * factor);
    [this.#seq, this.#atMs, this.#isTight] = [0, nowMs, factor < growthMax];
  }

  /** The numbers begin again. */
  reset(): void {
    this.#seq = 0;
  }
}
