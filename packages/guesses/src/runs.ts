/** A run is a series of events of one key without a pause. All guesses count in runs. */
import { RecentMap } from "@cfs/core";

/** A run has ended after so long without an event. */
export const pauseMs = 1_000;
/** For events that a job spreads over many keys, so that each key has one only now and then. */
export const longPauseMs = 60_000;
/** A guess remembers so many keys. */
export const rememberedMax = 8_192;

export class Runs<Run> {
  readonly #runs: RecentMap<number, { readonly run: Run; lastMs: number }> = new RecentMap(rememberedMax);
  readonly #begin: () => Run;
  readonly #pauseMs: number;

  constructor(begin: () => Run, ownPauseMs: number = pauseMs) {
    this.#begin = begin;
    this.#pauseMs = ownPauseMs;
  }

  /** Notes an event, and returns its run. With `ignoresPause`, the last run goes on. */
  note(key: number, nowMs: number, ignoresPause = false): Run {
    const last = this.#runs.get(key);
    if (last === undefined || (nowMs - last.lastMs > this.#pauseMs && !ignoresPause))
      return this.#runs.set(key, { run: this.#begin(), lastMs: nowMs }).run;
    last.lastMs = nowMs;
    return last.run;
  }

  /** The run that goes on, without an event. */
  current(key: number, nowMs: number): Run | undefined {
    const last = this.#runs.get(key);
    return last !== undefined && nowMs - last.lastMs <= this.#pauseMs ? last.run : undefined;
  }

  end(key: number): void {
    this.#runs.delete(key);
  }
}
