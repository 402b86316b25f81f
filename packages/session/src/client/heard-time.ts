/**
 * The time of the cluster as a client has heard it in the last pong (decision 0093).
 *
 * Files get the time of their mount, as on a local disk. But caches and lifecycle rules count the
 * age of a file from there. So a clock that is far behind would have new files deleted at once, and
 * the time of the cluster stands in for it.
 */
import { boundsOf, wallMs } from "@cfs/core";
import type { Clock, TimeBounds } from "@cfs/core";
import type { PongTime } from "../format/server-format.ts";

/** A clock that is so near is finer and steadier than a time from a message. */
const nearMs = 10_000;
const behindSecMax = 15 * 60;

export class HeardTime {
  readonly #machine: Pick<Clock, "monotonicMs">;
  /** Null before the first pong. A server of an older release sends no time. */
  #last: { readonly time: PongTime | undefined; readonly atMs: number } | null = null;
  /** The last one that has stood in. A slow pong must not make a later file look older. */
  #stampMs = 0;

  constructor(machineClock: Pick<Clock, "monotonicMs">) {
    this.#machine = machineClock;
  }

  hear(time: PongTime | undefined): void {
    if (time !== undefined || this.#last === null) this.#last = { time, atMs: this.#machine.monotonicMs() };
  }

  /** `own` with the bounds of the cluster. */
  bounded(own: Clock): Clock {
    return {
      wallTime: () => own.wallTime(),
      monotonicMs: () => own.monotonicMs(),
      after: (delayMs, callback, pace) => own.after(delayMs, callback, pace),
      bounds: () => this.#bounds(own),
    };
  }

  /** The same for the times of files. */
  stamping(own: Clock): Clock {
    return { ...this.bounded(own), wallTime: () => this.#stamp(own) };
  }

  #bounds(own: Clock): TimeBounds {
    const [last, ownMs] = [this.#last, wallMs(own)];
    if (last === null) return { earliestMs: 0, latestMs: ownMs };
    if (last.time === undefined) return boundsOf(own);
    const sinceMs = Math.floor(this.#machine.monotonicMs() - last.atMs);
    const now = (heardMs: number): number => (Math.abs(heardMs + sinceMs - ownMs) <= nearMs ? ownMs : heardMs + sinceMs);
    const earliestMs = now(last.time.earliestMs);
    // This machine has not jumped with the servers. A lock from their time could last for years.
    const isWitness = last.time.stampMs < last.time.latestMs && Math.abs(ownMs - earliestMs) <= behindSecMax * 1000;
    return { earliestMs, latestMs: isWitness ? Math.max(earliestMs, ownMs) : now(last.time.latestMs) };
  }

  #stamp(own: Clock): ReturnType<Clock["wallTime"]> {
    const now = own.wallTime();
    const last = this.#last;
    if (last?.time === undefined || now.sec + behindSecMax >= last.time.stampMs / 1000) return now;
    this.#stampMs = Math.max(
      last.time.stampMs + this.#machine.monotonicMs() - last.atMs,
      Math.min(this.#stampMs, last.time.stampMs + nearMs),
    );
    return { sec: Math.floor(this.#stampMs / 1000), nsec: Math.floor((this.#stampMs % 1000) * 1e6) };
  }
}
