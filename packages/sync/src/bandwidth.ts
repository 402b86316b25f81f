/** The limit of `--bwlimit`, for all files of a run together. */
import { TokenBucket } from "@cfs/core";

/** Resolves when so many more bytes may go. */
export type Pace = (bytes: number) => Promise<void>;

export interface PaceTime {
  readonly nowMs: () => number;
  readonly sleep: (delayMs: number) => Promise<void>;
}

/** Timers are late, so the next bytes make up for so much. A longer pause earns nothing. */
const creditMs = 100;

export function paceOf(bytesPerSecond: number, { nowMs, sleep }: PaceTime): Pace {
  const bucket = new TokenBucket(creditMs);
  bucket.set(bytesPerSecond, nowMs(), 0);
  return async (bytes) => {
    const waitMs = bucket.reserve(bytes, nowMs());
    if (waitMs > 0) await sleep(waitMs);
  };
}
