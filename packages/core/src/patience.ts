/**
 * By how much a server stretches the time limits by which it judges others, so that load alone
 * does not look like a failure (docs/adr/0061-pauses.md).
 *
 * A limit of one second stays four times as long as the longest recent delay. Delays of others
 * count for less than those of this process: a single starved node should lose its work.
 * Invariant: no lease and no other promise depends on this. Nor does a heartbeat or another sign
 * of life, because its receiver has a factor of its own.
 */
import type { Clock } from "./ports.ts";

/** The plain limits are made for delays up to this. */
const usualDelayMs = 250;
const ownStretchMax = 8;
const othersStretchMax = 3;
const halfLifeMs = 10_000;
/** The plain limits also do for a process that gets only this part of a core. */
const usualSlowdown = 4;

export class Patience {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #peakMs = 0;
  #peakAtMs = 0;
  #starved = { factor: 1, atMs: 0 };

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** The longest recent delay. It fades. */
  get delayMs(): number {
    // First, because a look at the clock may note a lag.
    const nowMs = this.#clock.monotonicMs();
    return this.#peakMs * 0.5 ** ((nowMs - this.#peakAtMs) / halfLifeMs);
  }

  get stretch(): number {
    return Math.max(1, this.delayMs / usualDelayMs);
  }

  /** The part of the stretch that comes from a lack of CPU time. It fades too. */
  get starvation(): number {
    const { factor, atMs } = this.#starved;
    return Math.max(1, factor * 0.5 ** ((this.#clock.monotonicMs() - atMs) / halfLifeMs));
  }

  /** The work of this process has taken so many times as long, because it waited for a core. */
  noteSlowdown(times: number): void {
    const factor = Math.min(1 + times - usualSlowdown, ownStretchMax);
    if (factor > this.starvation) this.#starved = { factor, atMs: this.#clock.monotonicMs() };
    this.#note(factor * usualDelayMs);
  }

  /** The event loop of this process was late. */
  noteLag(lagMs: number): void {
    this.#note(Math.min(lagMs, ownStretchMax * usualDelayMs));
  }

  /** A node or a drive has answered after this time, or a node has reported such a delay. */
  noteRoundTrip(tookMs: number): void {
    this.#note(Math.min(tookMs, othersStretchMax * usualDelayMs));
  }

  #note(delayMs: number): void {
    if (delayMs <= usualDelayMs || delayMs <= this.delayMs) return;
    this.#peakAtMs = this.#clock.monotonicMs();
    this.#peakMs = delayMs;
  }
}

export function stretchOf({ patience }: Pick<Clock, "patience">): number {
  return patience?.stretch ?? 1;
}

/** For limits that a slow drive or a single pause must not stretch. */
export function starvationOf({ patience }: Pick<Clock, "patience">): number {
  return patience?.starvation ?? 1;
}

/** Timers for time limits. Load that begins during the wait counts too. */
export function patient(clock: Pick<Clock, "after" | "patience">): Pick<Clock, "after"> {
  if (clock.patience === undefined) return clock;
  return {
    after(limitMs, callback, pace) {
      let waitedMs = limitMs;
      const look = (): void => {
        const leftMs = Math.min(limitMs, limitMs * stretchOf(clock) - waitedMs);
        if (leftMs < 1) return callback();
        waitedMs += leftMs;
        cancel = clock.after(leftMs, look);
      };
      let cancel = clock.after(limitMs, look, pace);
      return () => cancel();
    },
  };
}
