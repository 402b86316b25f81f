/** Pauses between attempts that double, so that a peer in trouble gets time to recover. */
export class BackOff {
  readonly #shortestMs: number;
  readonly #longestMs: number;
  #nextMs: number;

  constructor(shortestMs: number, longestMs: number) {
    this.#shortestMs = shortestMs;
    this.#longestMs = longestMs;
    this.#nextMs = shortestMs;
  }

  /** The length of this pause. The next one is twice as long. */
  next(): number {
    const pauseMs = this.#nextMs;
    this.#nextMs = Math.min(2 * pauseMs, this.#longestMs);
    return pauseMs;
  }

  reset(): void {
    this.#nextMs = this.#shortestMs;
  }
}
