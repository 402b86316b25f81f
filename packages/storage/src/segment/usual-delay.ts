/**
 * How long most nodes have sometimes needed for a fragment lately.
 *
 * On busy servers each node is late now and then. To give up on it would store the data twice, and
 * so make them busier still. A single slow node does not raise this time.
 */
const periodMs = 15_000;
/** It bounds the wait for a node that freezes on such servers. */
const delayMsMax = 1_500;

export class UsualDelay {
  #period = 0;
  /** By node: its longest time in this period, and in the one before. */
  #peaks: Map<number, number> = new Map();
  #olderPeaks: Map<number, number> = new Map();

  #turn(nowMs: number): void {
    const period = Math.floor(nowMs / periodMs);
    if (period === this.#period) return;
    this.#olderPeaks = period === this.#period + 1 ? this.#peaks : new Map<number, number>();
    [this.#period, this.#peaks] = [period, new Map<number, number>()];
  }

  note(node: number, tookMs: number, nowMs: number): void {
    this.#turn(nowMs);
    this.#peaks.set(node, Math.max(tookMs, this.#peaks.get(node) ?? 0));
  }

  ms(nowMs: number): number {
    this.#turn(nowMs);
    return Math.min(Math.max(ofMost(this.#peaks), ofMost(this.#olderPeaks)), delayMsMax);
  }
}

/** More than half of the nodes have reached it, and at least two. */
function ofMost(peaks: ReadonlyMap<number, number>): number {
  return peaks.size < 2 ? 0 : ([...peaks.values()].sort((one, other) => one - other)[(peaks.size - 1) >> 1] ?? 0);
}
