/**
 * How long the turns of the event loop took since the last scrape.
 *
 * The gauges have the names of prom-client. Its own ones need a timer that wakes an idle process a
 * hundred times in a second, and all their values include those 10 ms.
 */
import { monitorEventLoopDelay } from "node:perf_hooks";
import type { Histogram } from "node:perf_hooks";

const figures: readonly (readonly [name: string, help: string, nanoseconds: (turns: Histogram) => number])[] = [
  ["min", "The shortest turn", (turns) => turns.min],
  ["max", "The longest turn", (turns) => turns.max],
  ["mean", "The mean turn", (turns) => turns.mean],
  ["stddev", "The standard deviation of the turns", (turns) => turns.stddev],
  ["p50", "The median turn", (turns) => turns.percentile(50)],
  ["p90", "The 90th percentile of the turns", (turns) => turns.percentile(90)],
  ["p99", "The 99th percentile of the turns", (turns) => turns.percentile(99)],
];

export class LoopLag {
  readonly #turns = monitorEventLoopDelay({ samplePerIteration: true });
  #seconds: readonly number[] = [];

  readonly gauges: readonly { readonly name: string; readonly help: string; readonly read: () => number }[] = figures.map(
    ([name, help], at) => ({
      name: `nodejs_eventloop_lag_${name}_seconds`,
      help: `${help} of the event loop since the last scrape`,
      read: () => this.#seconds[at] ?? 0,
    }),
  );

  constructor() {
    this.#turns.enable();
  }

  /** The gauges show the turns between the last two calls. */
  cut(): void {
    const turns = this.#turns;
    this.#seconds = turns.count === 0 ? [] : figures.map(([, , nanoseconds]) => nanoseconds(turns) / 1e9);
    turns.reset();
  }
}
