/** The time for which a node serves no shard. It doubles when the node fails again soon. */
import type { Clock } from "@cfs/core";

const restMaxMs = 600_000;
/** A node that has served for so long begins with the shortest rest again. */
const provenMs = 20_000;

export class Rest {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #shortestMs: number;
  #lengthMs = 0;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "monotonicMs">, shortestMs: number) {
    this.#clock = clock;
    this.#shortestMs = shortestMs;
  }

  get isOn(): boolean {
    return this.#clock.monotonicMs() < this.#untilMs;
  }

  begin(): void {
    if (this.isOn) return;
    const nowMs = this.#clock.monotonicMs();
    this.#lengthMs = nowMs - this.#untilMs > provenMs ? this.#shortestMs : Math.min(2 * this.#lengthMs, restMaxMs);
    this.#untilMs = nowMs + this.#lengthMs;
  }
}
