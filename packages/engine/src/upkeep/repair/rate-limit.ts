/** Holds background work to a rate, so that programs keep their share of drives and network. */
import type { Clock } from "@cfs/core";

/** After a pause, the work of this time may begin at once. */
const burstMs = 100;

export class RateLimit {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  readonly #bytesPerSecond: () => number;
  readonly #waiting = new Set<() => void>();
  /** When the work that was taken so far is paid for. */
  #freeMs = Number.NEGATIVE_INFINITY;
  isClosed = false;

  constructor(clock: Pick<Clock, "after" | "monotonicMs">, bytesPerSecond: () => number) {
    this.#clock = clock;
    this.#bytesPerSecond = bytesPerSecond;
  }

  /** Resolves when so many bytes fit the rate. */
  take(bytes: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    this.#freeMs = Math.max(this.#freeMs, nowMs - burstMs) + (bytes * 1000) / this.#bytesPerSecond();
    if (this.#freeMs <= nowMs || bytes === 0 || this.isClosed) return Promise.resolve();
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        this.#waiting.delete(end);
        resolve();
      };
      const cancel = this.#clock.after(this.#freeMs - nowMs, end);
      this.#waiting.add(end);
    });
  }

  /** Nobody waits any more. */
  close(): void {
    this.isClosed = true;
    for (const end of this.#waiting) end();
  }
}
