/**
 * How long a read of a fragment may take before it is hedged, and which drives reads avoid.
 *
 * A drive is slow only when other drives have overtaken it. So a load that delays all drives, or a
 * pause of this process, marks none of them.
 * Source: Dean and Barroso, "The Tail at Scale" (2013).
 */
import type { Clock } from "@cfs/core";

/** A hedge reads k times as much. So ordinary delays of a busy machine must not cause one. */
const patienceMsMin = 50;
const patienceMsMax = 1_000;
const patienceInMedians = 8;
/** Each read moves the estimate of the median by this factor. */
const medianStep = 1.05;
/** After its late answer a drive is avoided for this many times its delay. */
const penaltyInDelays = 8;
const penaltyMsMax = 10_000;

export class ReadPace {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  #medianMs = patienceMsMin / patienceInMedians;
  /** By drive: overtaken reads that have not ended, and the end of the penalty. */
  readonly #slow = new Map<number, { openCount: number; untilMs: number }>();

  constructor(clock: Pick<Clock, "after" | "monotonicMs">) {
    this.clock = clock;
  }

  /** Timers of equal length are cheap, so this changes in steps. */
  get patienceMs(): number {
    return Math.round((this.#medianMs * patienceInMedians) / patienceMsMin) * patienceMsMin;
  }

  observe(tookMs: number): void {
    const next = tookMs > this.#medianMs ? this.#medianMs * medianStep : this.#medianMs / medianStep;
    this.#medianMs = Math.min(Math.max(next, patienceMsMin / patienceInMedians), patienceMsMax / patienceInMedians);
  }

  isSlow(drive: number): boolean {
    const slow = this.#slow.get(drive);
    if (slow === undefined) return false;
    if (slow.openCount > 0 || this.clock.monotonicMs() < slow.untilMs) return true;
    this.#slow.delete(drive);
    return false;
  }

  /** Reads that began later have ended before this one. */
  overtaken(drive: number, reading: Promise<unknown>): void {
    const slow = this.#slow.get(drive) ?? { openCount: 0, untilMs: 0 };
    const sinceMs = this.clock.monotonicMs();
    this.#slow.set(drive, slow);
    slow.openCount++;
    const ended = (): void => {
      const nowMs = this.clock.monotonicMs();
      slow.openCount--;
      slow.untilMs = Math.max(slow.untilMs, nowMs + Math.min(penaltyMsMax, (nowMs - sinceMs) * penaltyInDelays));
    };
    reading.then(ended, ended);
  }
}
