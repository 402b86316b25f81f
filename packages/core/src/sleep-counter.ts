/**
 * Adds the time in which the machine was suspended to a monotonic clock, which leaves that out.
 * Servers give the leases of a sleeping laptop to others, so it must see that they have ended.
 *
 * The uptime counts a suspension, but takes a file to read. The wall time counts it too, but can be
 * set. So a jump of the wall time only says when to read the uptime.
 * Invariant: the result never goes backwards.
 */

export interface MachineTimes {
  /** It stands still while the machine is suspended. */
  readonly awakeMs: () => number;
  readonly wallMs: () => number;
  readonly uptimeMs: () => number;
}

/** Well above the 10 ms in which the uptime counts, and well below the margin of a lease. */
const jumpMs = 100;
/** Each request of a mount asks for the time, and the wall time costs more than the other. */
const lookMs = 1;

export class SleepCounter {
  readonly #times: MachineTimes;
  /** How far the two other clocks were ahead of `awakeMs`: at the last look, and at the start. */
  #wallAheadMs: number;
  readonly #uptimeAheadMs: number;
  #sleptMs = 0;
  #nextLookMs = -Infinity;

  constructor(times: MachineTimes) {
    this.#times = times;
    this.#wallAheadMs = times.wallMs() - times.awakeMs();
    this.#uptimeAheadMs = times.uptimeMs() - times.awakeMs();
  }

  nowMs(): number {
    const awakeMs = this.#times.awakeMs();
    if (awakeMs < this.#nextLookMs) return awakeMs + this.#sleptMs;
    this.#nextLookMs = awakeMs + lookMs;
    const wallAheadMs = this.#times.wallMs() - awakeMs;
    if (Math.abs(wallAheadMs - this.#wallAheadMs) > jumpMs) {
      this.#wallAheadMs = wallAheadMs;
      const sleptMs = this.#times.uptimeMs() - this.#times.awakeMs() - this.#uptimeAheadMs;
      if (sleptMs > this.#sleptMs + jumpMs / 2) this.#sleptMs = sleptMs;
    }
    return awakeMs + this.#sleptMs;
  }
}
