/**
 * Gives the workers of a node their turns.
 *
 * Invariant: it has one timer at most, however many workers wait. Turns run beside each other, so a
 * slow one holds up no other.
 */
import type { Clock } from "@cfs/core";

interface Turn {
  readonly dueMs: number;
  readonly isLoose: boolean;
  readonly begin: () => void;
}

/** The clock moves only timers of this length to the moments at which the process wakes anyway. */
const looseMsMin = 250;
const slackMs = looseMsMin / 2;

export class Scheduler implements Pick<Clock, "after"> {
  readonly #clock: Pick<Clock, "after" | "monotonicMs">;
  /** One for each worker at most. */
  readonly #waiting = new Set<Turn>();
  #timer: { readonly turn: Turn; readonly cancel: () => void } | null = null;

  constructor(clock: Pick<Clock, "after" | "monotonicMs">) {
    this.#clock = clock;
  }

  after(delayMs: number, begin: () => void, pace?: "loose"): () => void {
    const turn = { dueMs: this.#clock.monotonicMs() + delayMs, isLoose: pace === "loose" && delayMs >= looseMsMin, begin };
    this.#waiting.add(turn);
    if (this.#timer === null || latestMsOf(turn) < latestMsOf(this.#timer.turn)) this.#setTimer();
    return () => {
      if (this.#waiting.delete(turn) && this.#timer?.turn === turn) this.#setTimer();
    };
  }

  #setTimer(): void {
    this.#timer?.cancel();
    this.#timer = null;
    if (this.#waiting.size === 0) return;
    const turn = [...this.#waiting].reduce((first, one) => (latestMsOf(one) < latestMsOf(first) ? one : first));
    const leftMs = Math.max(0, Math.ceil(turn.dueMs - this.#clock.monotonicMs()));
    const isLoose = turn.isLoose && leftMs >= slackMs;
    const cancel = this.#clock.after(
      isLoose ? Math.max(leftMs, looseMsMin) : leftMs,
      () => this.#wake(turn),
      isLoose ? "loose" : undefined,
    );
    this.#timer = { turn, cancel };
  }

  #wake(first: Turn): void {
    const nowMs = this.#clock.monotonicMs();
    const due = [...this.#waiting].filter((turn) => turn === first || turn.dueMs <= nowMs + (first.isLoose && turn.isLoose ? slackMs : 0));
    for (const turn of due) if (this.#waiting.delete(turn)) turn.begin();
    this.#setTimer();
  }
}

function latestMsOf({ dueMs, isLoose }: Turn): number {
  return isLoose ? dueMs + slackMs : dueMs;
}
