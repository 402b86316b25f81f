/**
 * For how long the drives of this node have completed no write, although some wait.
 *
 * It compares counters when somebody asks, so a write reads no clock and an idle node has no timer.
 */
import { stretchOf } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Replicas } from "@cfs/engine";

export interface HangWatchParts {
  readonly replicas: Pick<Replicas, "driver" | "isOutOfSpace">;
  /** Null unless each drive has a write under way. It changes when one of them ends. */
  readonly drivesProgress: () => number | null;
  /** Stands still while this process does. */
  readonly clock: Clock;
}

export class HangWatch {
  readonly #parts: HangWatchParts;
  #seen: { readonly journal: number; readonly drives: number | null; readonly sinceMs: number; hungMs: number } | null = null;

  constructor(parts: HangWatchParts) {
    this.#parts = parts;
  }

  /** Load shortens the result, as it stretches time limits. It never falls during one hang. */
  look(): number {
    const { replicas, drivesProgress, clock } = this.#parts;
    const [{ begunCount, endedCount: journal }, drives] = [replicas.driver.writes, drivesProgress()];
    // A full journal waits too, but its drives still serve reads and deletions.
    const isJournalWaiting = begunCount > journal && !replicas.isOutOfSpace;
    if (!isJournalWaiting && drives === null) {
      this.#seen = null;
      return 0;
    }
    const nowMs = clock.monotonicMs();
    if (this.#seen?.journal !== journal || (!isJournalWaiting && this.#seen.drives !== drives))
      this.#seen = { journal, drives, sinceMs: nowMs, hungMs: 0 };
    this.#seen.hungMs = Math.max(this.#seen.hungMs, Math.round((nowMs - this.#seen.sinceMs) / stretchOf(clock)));
    return this.#seen.hungMs;
  }
}
