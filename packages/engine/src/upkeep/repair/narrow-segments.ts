/**
 * Segments whose layout is not the right one any more (`Planner.mustReencode`). Most of them are
 * too narrow: they were written while drives were away, or before there were more drives. Others
 * cannot be spread safely over the nodes that there are now. The compactor stores them again.
 *
 * Their cohorts are the durable queue. This is a window on it, which the healer fills.
 */
import type { SegmentId } from "@cfs/core";
import { soundSegment } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { SegmentStore } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import { isNarrow } from "./census.ts";

export interface NarrowSegmentsParts {
  readonly shards: Pick<Shards, "ofSegment" | "hasSegment">;
  readonly store: Pick<SegmentStore, "planner">;
}

/** A census that reads all records finds so many; the next one finds more. */
const waitingMax = 100_000;
/** Of a long list. */
const windowCount = 256;

export class NarrowSegments {
  readonly #parts: NarrowSegmentsParts;
  readonly #waiting: Set<SegmentId> = new Set();
  #source: AsyncIterator<Segment, void, void> | null = null;
  /** As the last census has estimated it. */
  listedCount = 0;
  /** Stored again since the start. */
  reencoded = 0;

  constructor(parts: NarrowSegmentsParts) {
    this.#parts = parts;
  }

  get waiting(): number {
    return Math.max(this.#waiting.size, this.listedCount);
  }

  has(id: SegmentId): boolean {
    return this.#waiting.has(id);
  }

  add(id: SegmentId): void {
    if (this.#waiting.size < waitingMax) this.#waiting.add(id);
  }

  /** Reads on in a pass over long lists, or begins one. */
  async refill(begin: () => AsyncIterator<Segment, void, void> | null): Promise<void> {
    const { store } = this.#parts;
    this.#source ??= begin();
    for (let count = 0; this.#source !== null && this.#waiting.size < windowCount && count < 4 * windowCount; count++) {
      const { value: segment } = await this.#source.next();
      if (segment === undefined) this.#source = null;
      else if (isNarrow(store.planner, segment) && store.planner.tolerance(segment).drives >= 0) this.add(segment.id);
    }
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

  /**
   * An attempt was made for these. Those that still hold data wait again, behind the others. They
   * must not fill the window, so some wait for the next pass.
   */
  putBack(segments: readonly Segment[]): void {
    for (const { id } of segments) {
      this.#waiting.delete(id);
      if (this.#due(id) === null) this.reencoded++;
      else if (this.#source === null || this.#waiting.size < windowCount / 2) this.#waiting.add(id);
    }
  }

  #due(id: SegmentId): Segment | null {
    const { shards, store } = this.#parts;
    const segment = shards.hasSegment(id) ? soundSegment(shards.ofSegment(id).state, id) : null;
    return segment !== null && isNarrow(store.planner, segment) ? segment : null;
  }
}
