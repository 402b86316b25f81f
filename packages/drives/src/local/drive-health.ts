/**
 * Judges a drive that still answers by its errors and its latency. Pure: times come in.
 *
 * A suspect drive is read, and gets new data only if safety needs that. A failed one is out of
 * service. Wrong checksums alone never make a drive fail: each block is verified anyway, and the
 * right blocks of the drive are redundancy.
 */
export interface Verdict {
  readonly state: "ok" | "suspect" | "failed";
  readonly reason: string;
}

/** Errors count for so long. */
const windowMs = 600_000;
/** Damaged fragments in the window. */
const suspectErrors = 16;
/** Of them, those that the drive could not read at all. */
const failedErrors = 64;
/** A test block whose write and read take longer is slow. */
const slowMs = 1_000;
/** Slow test blocks in a row. */
const suspectProbes = 3;
/** A drive fails when all test blocks of this time were slow. */
const failedSlowMs = 600_000;

export class DriveHealth {
  /** The times of the last errors, oldest first. */
  #errorsMs: readonly number[] = [];
  #readErrorsMs: readonly number[] = [];
  #slow: { readonly sinceMs: number; readonly count: number; readonly lastMs: number } | null = null;

  noteErrors(nowMs: number, readErrors: number, checksumErrors: number): void {
    const added = (times: readonly number[], count: number, kept: number): number[] =>
      [...times, ...Array.from({ length: Math.min(count, kept) }, () => nowMs)].slice(-kept);
    this.#errorsMs = added(this.#errorsMs, readErrors + checksumErrors, suspectErrors);
    this.#readErrorsMs = added(this.#readErrorsMs, readErrors, failedErrors);
  }

  noteProbe(nowMs: number, tookMs: number): void {
    const { sinceMs = nowMs, count = 0 } = this.#slow ?? {};
    this.#slow = tookMs < slowMs ? null : { sinceMs, count: count + 1, lastMs: tookMs };
  }

  verdict(nowMs: number): Verdict {
    const recent = (times: readonly number[]): number => times.filter((atMs) => nowMs - atMs < windowMs).length;
    const within = `within ${windowMs / 60_000} minutes`;
    if (recent(this.#readErrorsMs) >= failedErrors)
      return { state: "failed", reason: `it could not read ${failedErrors} pieces of files ${within}` };
    if (this.#slow !== null && this.#slow.count >= suspectProbes) {
      const state = nowMs - this.#slow.sinceMs >= failedSlowMs ? "failed" : "suspect";
      return { state, reason: `it needs ${Math.round(this.#slow.lastMs)} ms to write and read one block` };
    }
    if (recent(this.#errorsMs) >= suspectErrors)
      return { state: "suspect", reason: `${suspectErrors} or more pieces of files on it were damaged ${within}` };
    return { state: "ok", reason: "" };
  }
}
