/**
 * The time for new stamps, never before one that the kernel has given to a file of this mount.
 *
 * With a write-back cache the kernel stamps the files that are written, and tells it by SETATTR at
 * close(2) at the latest; everything else is stamped here. Both read one clock, but since Linux
 * 6.13 the kernel's stamps may be a tick ahead of what a program can read (multigrain timestamps).
 * An empty file that is made after a written one would look older, and make(1) would build again.
 */
import type { Clock } from "@cfs/core";
import type { Moment } from "@cfs/namespace";

/**
 * Many ticks, also of a machine that is short of processor time. A stamp further ahead is from
 * before the clock was set back.
 */
const aheadMsMax = 100;

export class StampClock {
  readonly #clock: Pick<Clock, "wallTime">;
  #newest: Moment = { sec: 0, nsec: 0 };

  constructor(clock: Pick<Clock, "wallTime">) {
    this.#clock = clock;
  }

  now(): Moment {
    const now = this.#clock.wallTime();
    const aheadMs = (this.#newest.sec - now.sec) * 1000 + (this.#newest.nsec - now.nsec) / 1e6;
    return aheadMs > 0 && aheadMs <= aheadMsMax ? this.#newest : now;
  }

  /** The kernel has changed a file at this time. */
  seen(time: Moment): void {
    const now = this.now();
    if (time.sec > now.sec || (time.sec === now.sec && time.nsec > now.nsec)) this.#newest = { sec: time.sec, nsec: time.nsec };
  }
}
