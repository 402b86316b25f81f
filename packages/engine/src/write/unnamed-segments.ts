/**
 * Segments that are being written, and that no record names yet. A census cannot see them, so a
 * drive does not count as empty while one of them may have a fragment there.
 */
import type { Clock, SegmentId } from "@cfs/core";
import type { Segment } from "@cfs/namespace";

interface Records {
  /** Undefined if the shard has left this node. */
  segment(id: SegmentId): Segment | null | undefined;
}

/**
 * The command of a segment that has no record after this time was rejected, or its mount is gone.
 */
const givenUpMs = 60_000;

export class UnnamedSegments {
  readonly #shards: Records;
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The oldest first. */
  readonly #beganMs = new Map<SegmentId, number>();

  constructor(shards: Records, clock: Pick<Clock, "monotonicMs">) {
    this.#shards = shards;
    this.#clock = clock;
  }

  add(id: SegmentId): void {
    this.#beganMs.set(id, this.#clock.monotonicMs());
  }

  /** Its write has failed. */
  delete(id: SegmentId): void {
    this.#beganMs.delete(id);
  }

  /** Forgets those that have their record. Returns when the oldest of the others began. */
  prune(): number {
    const nowMs = this.#clock.monotonicMs();
    for (const [id, beganMs] of this.#beganMs) if (nowMs - beganMs > givenUpMs || this.#shards.segment(id) !== null) this.delete(id);
    return this.#beganMs.values().next().value ?? nowMs;
  }
}
