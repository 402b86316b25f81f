/** Holds background work to a rate, so that programs keep their share of drives and network. */
import { TokenBucket } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { excused } from "../../shards/workers/worker-guard.ts";

/** After a pause, the work of this time may begin at once. */
const burstMs = 100;

export class RateLimit {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  readonly bytesPerSecond: () => number;
  readonly #waiting = new Set<() => void>();
  readonly #bucket = new TokenBucket(burstMs);
  isClosed = false;

  constructor(clock: Pick<Clock, "after" | "monotonicMs">, bytesPerSecond: () => number) {
    this.#clock = clock;
    this.bytesPerSecond = bytesPerSecond;
  }

  /** Resolves when so many bytes fit the rate. */
  take(bytes: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const bytesPerSecond = this.bytesPerSecond();
    this.#bucket.changeRate(Number.isFinite(bytesPerSecond) ? bytesPerSecond : 0, nowMs);
    const waitMs = this.#bucket.reserve(bytes, nowMs);
    if (waitMs === 0 || bytes === 0 || this.isClosed) return Promise.resolve();
    const wait = new Promise<void>((resolve) => {
      const end = (): void => {
        cancel();
        this.#waiting.delete(end);
        resolve();
      };
      const cancel = this.#clock.after(waitMs, end);
      this.#waiting.add(end);
    });
    return excused(wait);
  }

  /** Nobody waits any more. */
  close(): void {
    this.isClosed = true;
    for (const end of this.#waiting) end();
  }
}
