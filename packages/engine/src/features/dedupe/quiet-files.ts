/**
 * Tells which waiting files of a shard nobody has written for a while, without a time for each
 * file: it notes how far the arrivals had come at a few moments.
 */

/** Moments in one quiet time. */
const markCount = 8;

export class QuietFiles {
  readonly #marks: { readonly arrivals: number; readonly atMs: number }[] = [];
  #quiet = 0;

  /** A file is quiet if its arrival is not above the result. */
  lastQuiet(arrivals: number, nowMs: number, quietMs: number): number {
    const marks = this.#marks;
    if (nowMs - (marks.at(-1)?.atMs ?? -Infinity) >= quietMs / markCount) marks.push({ arrivals, atMs: nowMs });
    while (nowMs - (marks[0]?.atMs ?? Infinity) >= quietMs) this.#quiet = marks.shift()?.arrivals ?? 0;
    return this.#quiet;
  }
}
