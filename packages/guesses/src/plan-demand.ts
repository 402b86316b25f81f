/**
 * While programs read small files, a mount asks for their read plans with their records. So a mount
 * that only looks at attributes gets no plan.
 */
import type { Clock } from "@cfs/core";
import { Runs } from "./runs.ts";
import { guesses } from "./switch.ts";

/** Fewer files would not pay for the handshakes with the nodes. */
const filesMin = 8;
/** A job that reads at random comes back to one directory seldom. */
export const planPauseMs = 60_000;

export class PlanDemand {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** It has one key, because the run is that of the whole mount. */
  readonly #runs: Runs<{ fileCount: number }> = new Runs(() => ({ fileCount: 0 }));

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  get isOn(): boolean {
    return guesses.areOn && (this.#runs.current(0, this.#clock.monotonicMs())?.fileCount ?? 0) >= filesMin;
  }

  /** A program has begun to read a small file from the servers. */
  noteFile(): void {
    this.#runs.note(0, this.#clock.monotonicMs()).fileCount++;
  }
}
