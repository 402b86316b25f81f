/**
 * How long a read of a fragment may take before it is hedged, and which drives reads avoid.
 *
 * A drive is slow only when other drives have overtaken it. So a load that delays all drives, or a
 * pause of this process, marks none of them.
 * Mounts do not know the classes of drives, so a hard disk is known by the time of its reads.
 * Source: Dean and Barroso, "The Tail at Scale" (2013).
 */
import type { Clock } from "@cfs/core";

/** A hedge reads k times as much. So ordinary delays of a busy machine must not cause one. */
const patienceMsMin = 50;
const patienceMsMax = 1_000;
const patienceInMedians = 8;
/** Each read moves the estimate of the median by this factor. */
const medianStep = 1.05;
/** One drive sees few of the reads, so its own median moves faster. */
const ownStep = 1.2;
const ownMsMin = 2;
/** A drive with such a median seeks. It gets more time, for about ten requests of others. */
const diskMsMin = 4;
const diskExtraMs = 100;
/** After its late answer a drive is avoided for this many times its delay. */
const penaltyInDelays = 8;
const penaltyMsMax = 10_000;

export class ReadPace {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  #medianMs = patienceMsMin / patienceInMedians;
  /** By drive: its own median, if that is above the least. */
  readonly #ownMs = new Map<number, number>();
  readonly #disks = new Set<number>();
  /** By drive: overtaken reads that have not ended, and the end of the penalty. */
  readonly #slow = new Map<number, { openCount: number; untilMs: number }>();

  constructor(clock: Pick<Clock, "after" | "monotonicMs">) {
    this.clock = clock;
  }

  /** For reads that may be on any drive. */
  get patienceMs(): number {
    return patienceFor(this.#medianMs, this.#disks.size > 0);
  }

  patienceMsOf(drive: number): number {
    return patienceFor(Math.max(this.#medianMs, this.#ownMs.get(drive) ?? 0), this.#disks.has(drive));
  }

  observe(tookMs: number, drive: number): void {
    const lastMs = this.#ownMs.get(drive) ?? ownMsMin;
    const ownMs = tookMs > lastMs ? lastMs * ownStep : lastMs / ownStep;
    if (ownMs > ownMsMin) this.#ownMs.set(drive, ownMs);
    else this.#ownMs.delete(drive);
    if (ownMs >= diskMsMin) this.#disks.add(drive);
    else this.#disks.delete(drive);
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

/** Timers of equal length are cheap, so this changes in steps. */
function patienceFor(medianMs: number, isDisk: boolean): number {
  return Math.min(patienceMsMax, Math.round((medianMs * patienceInMedians) / patienceMsMin) * patienceMsMin + (isDisk ? diskExtraMs : 0));
}
