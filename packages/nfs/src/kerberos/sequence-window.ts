/** Lets each sequence number of a context pass at most once (RFC 2203, section 5.3.3.1). */

/** Calls on several connections can overtake each other by so many. */
export const windowSize = 1024;

export class SequenceWindow {
  /** The last number that has passed, by its remainder. */
  readonly #passed = new Int32Array(windowSize).fill(-1);
  #highest = 0;

  /** The number is below 2^31. */
  admit(number: number): boolean {
    if (number <= this.#highest - windowSize || this.#passed[number % windowSize] === number) return false;
    this.#passed[number % windowSize] = number;
    this.#highest = Math.max(this.#highest, number);
    return true;
  }
}
