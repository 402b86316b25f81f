/**
 * Lets a node renew the leases of mounts, also while the coordinator is replaced.
 *
 * Invariant: while it is valid, no coordinator suspends or evicts a session without a fence on this
 * node. It counts from a stamp of this node's own clock, so a late renewal extends nothing.
 */
import type { Clock, Random } from "@cfs/core";

/** Longer than an election and the first roster of the next coordinator. */
export const licenceMs = 4_000;

export interface Stamp {
  /** The clock of another process means nothing here. */
  readonly licence: number;
  readonly atMs: number;
}

export class Licence {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #number: number;
  #untilMs = Number.NEGATIVE_INFINITY;
  /** The roster whose beat has renewed it last. */
  #epoch: number | null = null;
  /** It is renewed after a gap, in which this node may have missed a fence. */
  onGap: () => void = () => undefined;

  constructor(machineClock: Pick<Clock, "monotonicMs">, random: Random) {
    this.#clock = machineClock;
    this.#number = Math.floor(random.next() * 2 ** 48);
  }

  get isValid(): boolean {
    return this.#clock.monotonicMs() < this.#untilMs;
  }

  get stamp(): Stamp {
    return { licence: this.#number, atMs: Math.floor(this.#clock.monotonicMs()) };
  }

  /**
   * `epoch`: the roster of a beat, in which this node serves. A gap between two of its beats hides
   * nothing: each fence under that roster waits for this node, and later ones for this renewal.
   */
  renew(stamp: Stamp | undefined, epoch: number | null = null): void {
    if (stamp?.licence !== this.#number) return;
    const wasValid = this.isValid;
    this.#untilMs = Math.max(this.#untilMs, stamp.atMs + licenceMs);
    if (!this.isValid) return;
    const isSameRoster = epoch !== null && epoch === this.#epoch;
    this.#epoch = epoch;
    if (!wasValid && !isSameRoster) this.onGap();
  }
}
