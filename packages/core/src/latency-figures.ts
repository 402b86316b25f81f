/** Durations for a histogram. A data path adds to plain arrays, and a scrape reads them. */

/** Upper bounds in seconds: 50 µs to 10 s, about three per decade. */
export const latencyBounds: readonly number[] = [
  0.00005, 0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
]; // prettier-ignore

/** Counts of durations in fixed buckets. */
export class LatencyFigures {
  /** One more than bounds: the last counts what is above all of them. Not cumulative. */
  readonly counts: number[] = Array.from({ length: latencyBounds.length + 1 }, () => 0);
  count = 0;
  sumSeconds = 0;

  observeMs(milliseconds: number): void {
    const seconds = milliseconds / 1000;
    let bucket = 0;
    while (bucket < latencyBounds.length && seconds > (latencyBounds[bucket] as number)) bucket++;
    this.counts[bucket] = (this.counts[bucket] as number) + 1;
    this.count++;
    this.sumSeconds += seconds;
  }
}
