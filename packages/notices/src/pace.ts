/** When a target may get its next request: the pauses of retries, and the guard against floods. */
import { wallMs } from "@cfs/core";
import type { Clock } from "@cfs/core";

const minuteMs = 60_000;
const [retryMsMin, retryMsMax] = [5_000, 5 * minuteMs];
/** After so many messages in an hour, changes are collected. */
const burstCount = 6;

export class Pace {
  /** In a row. */
  failureCount = 0;
  sentWallMs = 0;
  #triedMs = -Infinity;
  /** Of the last messages, the newest first. */
  #sentMs: readonly number[] = [];

  note(clock: Pick<Clock, "monotonicMs" | "wallTime">, isSent: boolean): void {
    this.#triedMs = clock.monotonicMs();
    this.failureCount = isSent ? 0 : this.failureCount + 1;
    if (!isSent) return;
    this.sentWallMs = wallMs(clock);
    this.#sentMs = [this.#triedMs, ...this.#sentMs].slice(0, burstCount);
  }

  get #retryMs(): number {
    return Math.min(retryMsMax, retryMsMin * 2 ** (this.failureCount - 1));
  }

  mayBeat(nowMs: number): boolean {
    return nowMs - this.#triedMs >= (this.failureCount > 0 ? Math.min(minuteMs, this.#retryMs) : minuteMs);
  }

  maySend(nowMs: number, isUrgent: boolean): boolean {
    if (this.failureCount > 0) return nowMs - this.#triedMs >= this.#retryMs;
    const isBusy = nowMs - (this.#sentMs[burstCount - 1] ?? -Infinity) < 60 * minuteMs;
    return !isBusy || nowMs - this.#triedMs >= (isUrgent ? 1 : 10) * minuteMs;
  }
}
