/**
 * Segments whose layout is not the right one any more (`Planner.mustReencode`). Most of them are
 * too narrow: they were written while drives were away, or before there were more drives. Others
 * cannot be spread safely over the nodes that there are now. The compactor stores them again.
 *
 * The census finds them. Nothing is noted on disk: a start looks again.
 */
import type { SegmentId } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import type { SegmentStore } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";

export interface NarrowSegmentsParts {
  readonly shards: Pick<Shards, "ofSegment" | "hasSegment">;
  readonly store: Pick<SegmentStore, "planner">;
}

/** Those that one walk finds; the next one finds more. */
const waitingMax = 100_000;

export class NarrowSegments {
  readonly #parts: NarrowSegmentsParts;
  readonly #waiting: Set<SegmentId> = new Set();
  /** Stored again since the start. */
  reencoded = 0;

  constructor(parts: NarrowSegmentsParts) {
    this.#parts = parts;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  has(id: SegmentId): boolean {
    return this.#waiting.has(id);
  }

  add(id: SegmentId): void {
    if (this.#waiting.size < waitingMax) this.#waiting.add(id);
  }

  /** The next few. They count as waiting until `putBack`. */
  take(countMax: number): readonly Segment[] {
    const taken: Segment[] = [];
    for (const id of this.#waiting) {
      if (taken.length >= countMax) break;
      const segment = this.#due(id);
      if (segment === null) this.#waiting.delete(id);
      else taken.push(segment);
    }
    return taken;
  }

  /** An attempt was made for these. Those that still hold data wait again, behind the others. */
  putBack(segments: readonly Segment[]): void {
    for (const { id } of segments) {
      this.#waiting.delete(id);
      if (this.#due(id) === null) this.reencoded++;
      else this.#waiting.add(id);
    }
  }

  #due(id: SegmentId): Segment | null {
    const { shards, store } = this.#parts;
    const segment = shards.hasSegment(id) ? shards.ofSegment(id).state.segment(id) : null;
    if (segment === null || segment.liveBytes === 0 || segment.places.length === 0) return null;
    return store.planner.mustReencode(segment) || store.planner.isTooWide(segment) ? segment : null;
  }
}
