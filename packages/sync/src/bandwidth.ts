/** The limit of `--bwlimit`, for all files of a run together. */

/** Resolves when so many more bytes may go. */
export type Pace = (bytes: number) => Promise<void>;

export interface PaceTime {
  readonly nowMs: () => number;
  readonly sleep: (delayMs: number) => Promise<void>;
}

/** Timers are late, so the next bytes make up for so much. A longer pause earns nothing. */
const creditMs = 100;

export function paceOf(bytesPerSecond: number, { nowMs, sleep }: PaceTime): Pace {
  let dueMs = nowMs();
  return async (bytes) => {
    dueMs = Math.max(dueMs, nowMs() - creditMs) + (1000 * bytes) / bytesPerSecond;
    if (dueMs > nowMs()) await sleep(dueMs - nowMs());
  };
}
