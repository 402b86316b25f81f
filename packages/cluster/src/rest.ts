/** The time for which a node serves no shard. It doubles when the node fails again soon. */
import { BackOff } from "@cfs/core";
import type { Clock } from "@cfs/core";

const restMaxMs = 600_000;
/** A node that has served for so long begins with the shortest rest again. */
const provenMs = 20_000;

export class Rest {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #lengths: BackOff;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "monotonicMs">, shortestMs: number) {
    this.#clock = clock;
    this.#lengths = new BackOff(shortestMs, restMaxMs);
  }

  get isOn(): boolean {
    return this.#clock.monotonicMs() < this.#untilMs;
  }

  begin(): void {
    if (this.isOn) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#untilMs > provenMs) this.#lengths.reset();
    this.#untilMs = nowMs + this.#lengths.next();
  }
}
