/**
 * Until when clients may show a snapshot from their memory, because of answers of this node.
 *
 * It notes only cuts that a shard of this node keeps, so the number of snapshots bounds it.
 */
import { pause, viewHoldMarginMs, viewHoldMs } from "@cfs/core";
import type { Clock } from "@cfs/core";

export class ViewHolds {
  readonly #clock: Clock;
  readonly #answeredMs = new Map<number, number>();
  /** Until then another node may have answered for the shards of this one. */
  #beganMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#beganMs = clock.monotonicMs();
  }

  beginRoster(): void {
    this.#beganMs = this.#clock.monotonicMs();
    this.#answeredMs.clear();
  }

  /** The cut is new, so nobody holds it. */
  made(cut: number): void {
    this.#answeredMs.set(cut, -Infinity);
  }

  answered(cut: number): void {
    this.#answeredMs.set(cut, this.#clock.monotonicMs());
  }

  get cuts(): number[] {
    return [...this.#answeredMs.keys()];
  }

  /** Resolves when no hold of an earlier roster counts any more. */
  whenEarlierEnded(): Promise<void> {
    return pause(this.#clock, this.#leftMs(this.#beganMs));
  }

  /** The node answers for these cuts no more. Returns for how long clients may still show one. */
  end(cuts: ReadonlySet<number>): number {
    let lastMs = -Infinity;
    for (const cut of cuts) {
      lastMs = Math.max(lastMs, this.#answeredMs.get(cut) ?? this.#beganMs);
      this.#answeredMs.delete(cut);
    }
    return this.#leftMs(lastMs);
  }

  #leftMs(answeredMs: number): number {
    return Math.max(0, answeredMs + viewHoldMs + viewHoldMarginMs - this.#clock.monotonicMs());
  }
}
