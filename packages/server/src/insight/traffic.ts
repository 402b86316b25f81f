/**
 * Throughput, operations and latency of the last minutes, and in longer steps of the last month.
 *
 * Each node notes its own traffic in steps, and only those in which something has happened. A node
 * that is asked fetches the steps of the others and adds them up. So nothing crosses the network
 * while nobody watches, and no majority is needed. Steps lie on the wall clock of each node.
 */
import type { FiguresReply, TrafficStep } from "@cfs/api";
import { assert } from "@cfs/core";
import { TrafficRange } from "./traffic-range.ts";
import type { TrafficParts } from "./traffic-range.ts";

const stepMs = 2_000;
const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
export const shortRangeMs: number = 15 * minuteMs;
/** Each range with its step. All steps are multiples of the first, so one timer ends them. */
const scales = [
  [shortRangeMs, stepMs],
  [hourMs, 10_000],
  [24 * hourMs, 5 * minuteMs],
  [7 * 24 * hourMs, 30 * minuteMs],
  [30 * 24 * hourMs, 2 * hourMs],
] as const;

export class Traffic {
  readonly #parts: TrafficParts;
  readonly #ranges: readonly TrafficRange[];
  #cancel: () => void = () => undefined;

  constructor(parts: TrafficParts) {
    this.#parts = parts;
    this.#ranges = scales.map(([rangeMs, ownStepMs]) => new TrafficRange(parts, rangeMs, ownStepMs));
    this.#tick();
  }

  #tick(): void {
    for (const range of this.#ranges) range.endStep();
    const { clock, nowMs } = this.#parts;
    this.#cancel = clock.after(stepMs - (nowMs() % stepMs) + 1, () => this.#tick());
  }

  #rangeOf(wantedMs: number): TrafficRange {
    const range = this.#ranges.find(({ rangeMs }) => rangeMs >= wantedMs);
    assert(range !== undefined, "the limit of the request is the longest range");
    return range;
  }

  /** Of this node, the oldest first. */
  stepsAfter(afterMs: number, rangeMs: number = 0): TrafficStep[] {
    return this.#rangeOf(rangeMs).stepsAfter(afterMs);
  }

  figures(sinceMs: number, rangeMs: number = 0): Promise<FiguresReply> {
    return this.#rangeOf(rangeMs).figures(sinceMs);
  }

  close(): void {
    this.#cancel();
  }
}
