/**
 * Hands out the places of chunks in the data file, and gives the space of unused ones back.
 *
 * The file system blocks the whole file while it makes a hole, and a fragmented MiB takes it 10 ms.
 * So the holes are made in the background, in small steps.
 *
 * Invariant: a place is used again only after its hole was made.
 */
import type { Clock } from "@cfs/core";

const stepPlacesMin = 4;
const stepPlacesMax = 64;
/** After a step that took less, the next one is twice as large. */
const quickStepMs = 5;

export class Places {
  readonly #clock: Clock;
  readonly #punch: (first: number, count: number) => Promise<void>;
  readonly #free: number[] = [];
  /** These still take space. The last one is the next. */
  readonly #unused: number[] = [];
  #count = 0;
  #stepPlaces = stepPlacesMin;
  #step: Promise<void> | null = null;

  /** `punch` never rejects. */
  constructor(clock: Clock, punch: (first: number, count: number) => Promise<void>) {
    this.#clock = clock;
    this.#punch = punch;
  }

  /** Includes the places whose holes are still to be made. */
  get usedCount(): number {
    return this.#count - this.#free.length;
  }

  /** Resolves when some space was given back. Null if there is none to give. */
  get step(): Promise<void> | null {
    return this.#step;
  }

  /** Begins with a file that has `count` places. */
  recover(count: number, isUsed: (place: number) => boolean): void {
    this.#count = count;
    this.release([...new Array(count).keys()].filter((place) => !isUsed(place)));
  }

  take(): number {
    return this.#free.pop() ?? this.#count++;
  }

  release(places: readonly number[]): void {
    for (const place of places.toSorted((one, other) => other - one)) this.#unused.push(place);
    if (this.#step === null) this.#goOn();
  }

  /** Resolves when all space was given back. */
  async ended(): Promise<void> {
    while (this.#step !== null) await this.#step;
  }

  #goOn(): void {
    this.#step = null;
    const first = this.#unused.pop();
    if (first === undefined) return;
    let count = 1;
    for (; count < this.#stepPlaces && this.#unused.at(-1) === first + count; count++) this.#unused.pop();
    const beganMs = this.#clock.monotonicMs();
    this.#step = this.#punch(first, count).then(() => {
      const isQuick = this.#clock.monotonicMs() - beganMs < quickStepMs;
      this.#stepPlaces = isQuick ? Math.min(stepPlacesMax, Math.max(stepPlacesMin, 2 * count)) : stepPlacesMin;
      for (let place = first + count - 1; place >= first; place--) this.#free.push(place);
      this.#goOn();
    });
  }
}
