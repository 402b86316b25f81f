/**
 * Proves that no file points at a segment whose counters say so, before its fragments are freed:
 * counters may be wrong, and what is freed is gone.
 *
 * A segment that was never shared is needed, if at all, where its own table says that it was packed
 * from: extents never move within a file. So its table and the regions named there prove it, at a
 * few reads for each segment. One that copy_file_range has shared (Segment.isShared), or whose
 * table cannot be read, waits for a walk over the extents of all files (reference-walk.ts).
 * A missing table is no damage: a kill between the free of the fragments and the drop of the record
 * leaves such a segment. It is read only once, because each attempt would ask all its drives.
 * A proof stays true: new extents come from old ones, and a copy of an extent that was not counted
 * counts both (accounting.ts, share).
 */
import { CfsError } from "@cfs/core";
import type { Clock, InodeNumber, Logger, SegmentId } from "@cfs/core";
import { allExtents } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import { decodeOrigin, readSegmentTable } from "@cfs/storage";
import type { SegmentStore, SegmentTable } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import type { ReferenceWalk } from "./reference-walk.ts";
import { RestingSegments } from "./resting-segments.ts";

export interface SegmentProofParts {
  readonly shards: Pick<Shards, "ofSegment">;
  readonly store: SegmentStore;
  readonly walk: ReferenceWalk;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Longer than the wait for any walk. */
const withoutTableMs = 86_400_000;

export class SegmentProof {
  readonly #parts: SegmentProofParts;
  /** Those that are needed although nothing counts them: fsck may mend them meanwhile. */
  readonly #resting: RestingSegments;
  /** Their table could not be read, so they wait for a walk. */
  readonly #withoutTable: RestingSegments;

  constructor(parts: SegmentProofParts) {
    this.#parts = parts;
    this.#resting = new RestingSegments(parts.clock);
    this.#withoutTable = new RestingSegments(parts.clock);
    parts.walk.onNeeded = (id) => this.#needed(id);
  }

  /**
   * Is it certain that nobody needs the segment, which counts no references? False: not yet, or it
   * is needed, which is told.
   */
  async isUnneeded(segment: Segment): Promise<boolean> {
    const { walk, shards } = this.#parts;
    const { id } = segment;
    const { state } = shards.ofSegment(id);
    if (this.#resting.has(id)) return false;
    const table = segment.isShared || segment.places.length === 0 || this.#withoutTable.has(id) ? null : await this.#table(segment);
    if (table === null ? walk.takeUnneeded(id) : !isAtOrigins(state, id, table)) return true;
    if (table === null) walk.suspect(id);
    else this.#needed(id);
    return false;
  }

  #needed(id: SegmentId): void {
    const { state } = this.#parts.shards.ofSegment(id);
    const segment = state.content.segment(id);
    if (segment === null || segment.liveBytes > 0) return;
    state.content.noteDamage(`segment ${id} has a reference count of zero, but files use it`);
    this.#resting.add(id);
  }

  async #table(segment: Segment): Promise<SegmentTable | null> {
    try {
      return await readSegmentTable(this.#parts.store, segment);
    } catch (reason) {
      const { message } = CfsError.from(reason);
      this.#withoutTable.add(segment.id, withoutTableMs);
      this.#parts.logger.debug(
        "an unused segment has no table, as after an interrupted delete; a walk over all files confirms its delete",
        {
          segment: segment.id,
          reason: message,
        },
      );
      return null;
    }
  }
}

function isAtOrigins(state: KvState, id: SegmentId, { pieces }: SegmentTable): boolean {
  return pieces.some(({ origin, rawBytes }) => {
    const { ino, offsetBytes } = decodeOrigin(origin);
    const extents = allExtents(state, ino as InodeNumber, offsetBytes, rawBytes, "chunk");
    return extents.some(({ source }) => source.kind === "chunk" && source.segment === id);
  });
}
