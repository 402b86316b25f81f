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
  /** It is renewed after a gap. */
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

  renew(stamp: Stamp | undefined): void {
    if (stamp?.licence !== this.#number) return;
    const wasValid = this.isValid;
    this.#untilMs = Math.max(this.#untilMs, stamp.atMs + licenceMs);
    if (!wasValid && this.isValid) this.onGap();
  }
}
