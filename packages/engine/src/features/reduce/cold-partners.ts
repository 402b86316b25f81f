/**
 * Finds the segments of earlier batches that have chunks like those of a new one. They are packed
 * again with it, because a delta needs its base in the same segment.
 */
import { CfsError } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { listSegments, shardOfSegment } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Sketch } from "@cfs/native";
import { isCold, isDelta, readSegmentTable } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import type { ColdChunk } from "./cold-batch.ts";
import { SketchIndex } from "./sketch-index.ts";

/** For each new byte, at most so many old ones are packed again. */
const repackTimesMax = 16;
/** After a start, the tables of so many segment numbers of a shard are read. */
const lookBackSegments = 65_536;
const segmentsPerPage = 256;

/** Those of its bases. None unless the segment was packed as cold, and its table can be read. */
export async function sketchesOf(store: SegmentStore, segment: Segment): Promise<Sketch[]> {
  try {
    const chunks = (await readSegmentTable(store, segment)).pieces.flatMap((piece) => piece.chunks);
    return chunks.filter((chunk) => !isDelta(chunk) && chunk.sketch.some((word) => word !== 0)).map(({ sketch }) => sketch);
  } catch (reason) {
    if (reason instanceof CfsError) return [];
    throw reason;
  }
}

export function isMovable(segment: Segment | null): segment is Segment {
  return segment !== null && segment.liveBytes > 0 && segment.places.length > 0 && segment.isOfCache !== true;
}

export class ColdPartners {
  readonly #store: SegmentStore;
  readonly #mustYield: () => boolean;
  readonly #index = new SketchIndex();
  readonly #indexedTo = new WeakMap<KvState, SegmentId | 0>();

  constructor(store: SegmentStore, mustYield: () => boolean) {
    this.#store = store;
    this.#mustYield = mustYield;
  }

  async #catchUp(state: KvState): Promise<void> {
    let after = this.#indexedTo.get(state) ?? (Math.max(0, (state.superblock()?.nextSegment ?? 0) - lookBackSegments) as SegmentId);
    for (let page; (page = await listSegments(state, after, segmentsPerPage)).length > 0;) {
      for (const segment of page) {
        if (this.#mustYield()) return;
        this.#indexedTo.set(state, (after = segment.id));
        if (isMovable(segment) && isCold(segment))
          for (const sketch of await sketchesOf(this.#store, segment)) this.#index.add(after, sketch);
      }
    }
  }

  /**
   * The best first. It also notes the chunks: those that zstd cannot shrink get no sketch on the
   * drives.
   */
  async of(state: KvState, chunks: readonly ColdChunk[]): Promise<Segment[]> {
    await this.#catchUp(state);
    const similarBytes = new Map<SegmentId, number>();
    for (const { source, sketch, lengthBytes } of chunks) {
      const id = this.#index.find(shardOfSegment(source.segment), sketch);
      if (id !== null) similarBytes.set(id, (similarBytes.get(id) ?? 0) + lengthBytes);
    }
    for (const { source, sketch } of chunks) this.#index.add(source.segment, sketch);
    return [...similarBytes]
      .sort(([, one], [, other]) => other - one)
      .flatMap(([id, bytes]) => {
        const segment = state.segment(id);
        return isMovable(segment) && segment.chunks.reduce((sum, { rawBytes }) => sum + rawBytes, 0) <= repackTimesMax * bytes
          ? [segment]
          : [];
      });
  }
}
