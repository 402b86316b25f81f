/**
 * The small delays of a mount whose servers are behind (send-window.ts says how long they are).
 *
 * All calls share one debt, so many threads get no more through than one. Without these delays a
 * program fills the window at full speed, and then one call waits for a whole commit or stall.
 */
import type { Clock } from "@cfs/core";

/** Shorter delays add up until they are worth a timer. */
const delayMsMin = 2;
/** The limit of the window holds a program back beyond this. */
const debtMsMax = 1_000;

export class Pacer {
  readonly #clock: Pick<Clock, "monotonicMs" | "after">;
  /** 0 without a debt. */
  #paidMs = 0;
  readonly #wakes: Set<() => void> = new Set();

  constructor(clock: Pick<Clock, "monotonicMs" | "after">) {
    this.#clock = clock;
  }

  owe(delayMs: number): void {
    if (delayMs === 0) return;
    const nowMs = this.#clock.monotonicMs();
    this.#paidMs = Math.min(nowMs + debtMsMax, Math.max(nowMs, this.#paidMs) + delayMs);
  }

  get isOwed(): boolean {
    return this.#paidMs !== 0 && this.#paidMs >= this.#clock.monotonicMs() + delayMsMin;
  }

  whenPaid(): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.#wakes.delete(wake);
        resolve();
      };
      const cancel = this.#clock.after(Math.max(0, Math.floor(this.#paidMs - this.#clock.monotonicMs())), wake);
      this.#wakes.add(wake);
    });
  }

  /** The servers have caught up. */
  forgive(): void {
    this.#paidMs = 0;
    for (const wake of this.#wakes) wake();
  }
}
