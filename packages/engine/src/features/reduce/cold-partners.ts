/**
 * Finds the segments of earlier batches that have chunks like those of a new one. They are packed
 * again with it, because a delta needs its base in the same segment.
 */
import { CfsError } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { firstSegmentOf, listSegments, shardOfSegment, skipDamaged } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Sketch } from "@cfs/native";
import { isCold, isDelta, readSegmentTable } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import type { ColdChunk } from "./cold-batch.ts";
import { SketchIndex } from "./sketch-index.ts";

/** For each new byte, at most so many old ones are packed again. */
const repackTimesMax = 16;
/** After a start, the tables of so many segment numbers of a shard are read, the newest first. */
const lookBackSegments = 65_536;
/** Each batch reads so many of them, and so many more for each of its chunks. */
const [tablesPerBatch, tablesPerChunk] = [256, 4];
/** A record costs much less than a table. */
const recordsPerTable = 16;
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
  /** The index has seen the segments above `low`, up to `high`. `low` sinks to `floor`. */
  readonly #indexed = new WeakMap<KvState, { readonly floor: number; low: number; high: number }>();

  constructor(store: SegmentStore, mustYield: () => boolean) {
    this.#store = store;
    this.#mustYield = mustYield;
  }

  async #catchUp(state: KvState, chunkCount: number): Promise<void> {
    const last = (state.superblock()?.nextSegment ?? 1) - 1;
    const seen = this.#indexed.get(state) ?? {
      floor: Math.max(firstSegmentOf(shardOfSegment((last + 1) as SegmentId)) - 1, last - lookBackSegments),
      low: last,
      high: last,
    };
    this.#indexed.set(state, seen);
    for (let page; (page = await listSegments(state, seen.high as SegmentId, segmentsPerPage, skipDamaged)).length > 0;) {
      for (const segment of page) {
        if (this.#mustYield()) return;
        seen.high = segment.id;
        await this.#add(segment, false);
      }
    }
    for (let credit = tablesPerBatch + tablesPerChunk * chunkCount; credit > 0 && seen.low > seen.floor;) {
      const after = Math.max(seen.floor, seen.low - segmentsPerPage);
      // Each tenure skips many numbers.
      const [first] = await listSegments(state, after as SegmentId, 1, skipDamaged);
      const listed = (first?.id ?? Infinity) > seen.low ? [] : await listSegments(state, after as SegmentId, seen.low - after, skipDamaged);
      const page = listed.filter(({ id }) => id <= seen.low);
      credit -= listed.length / recordsPerTable + page.filter(isCold).length;
      for (const segment of page.reverse()) {
        if (this.#mustYield()) return;
        seen.low = segment.id - 1;
        await this.#add(segment, true);
      }
      seen.low = after;
    }
  }

  async #add(segment: Segment, isOld: boolean): Promise<void> {
    if (!isMovable(segment) || !isCold(segment)) return;
    for (const sketch of await sketchesOf(this.#store, segment)) this.#index.add(segment.id, sketch, isOld);
  }

  /**
   * The best first. It also notes the chunks: those that zstd cannot shrink get no sketch on the
   * drives.
   */
  async of(state: KvState, chunks: readonly ColdChunk[]): Promise<Segment[]> {
    await this.#catchUp(state, chunks.length);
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
