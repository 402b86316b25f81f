/**
 * Until when the leases of a mount count. They end here before any server gives them to others.
 *
 * It uses the clock of the machine, which also runs while the process or the machine sleeps.
 */
import { Patience } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { leaseMs } from "./connections.ts";
import type { Lanes } from "./lanes.ts";

export class LeaseClock {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #patience: Patience;
  #untilMs = 0;
  /** The mount has noticed the end, and uses no lease until `renew` says so. */
  isExpired = false;

  constructor(machineClock: Pick<Clock, "monotonicMs">) {
    this.#clock = machineClock;
    this.#patience = new Patience(machineClock);
  }

  notePong(sentMs: number): void {
    this.#patience.noteRoundTrip(this.#clock.monotonicMs() - sentMs);
  }

  /**
   * A lane without an answer since then is dead. Slow servers get longer, because a new lane makes
   * them do its work again. No lease depends on this.
   */
  get silentSinceMs(): number {
    return this.#clock.monotonicMs() - leaseMs * this.#patience.stretch;
  }

  get isRunning(): boolean {
    return this.#clock.monotonicMs() <= this.#untilMs;
  }

  get leftMs(): number {
    return this.#untilMs - this.#clock.monotonicMs();
  }

  /** Returns true once for each time that the leases end. */
  expire(): boolean {
    if (this.isExpired || this.isRunning) return false;
    this.isExpired = true;
    return true;
  }

  /** Returns true when the leases had ended and count again. */
  renew({ leasedMs }: Lanes): boolean {
    this.#untilMs = Math.max(this.#untilMs, leasedMs + leaseMs);
    if (!this.isExpired || !this.isRunning) return false;
    this.isExpired = false;
    return true;
  }

  ping(lanes: Lanes): void {
    const sentMs = Math.floor(this.#clock.monotonicMs());
    for (const lane of lanes.list) lanes.send(lane, { type: "ping", sentMs }, "none");
  }
}
