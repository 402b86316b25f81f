/**
 * Proves that no file points at a segment whose counters say so, before its fragments are freed:
 * counters may be wrong, and what is freed is gone.
 *
 * The second witness is the regions themselves: the homes of the segment, and those that its back
 * references name. That takes a few records, and no drive.
 *
 * Older rules have neither, and nor has a shard in its first pass. There the table of a segment
 * that was never shared names its regions, because extents never move within a file. Any other
 * segment, or one whose table cannot be read, waits for a walk over all files (reference-walk.ts).
 * A missing table is no damage: a kill between the free of the fragments and the drop of the record
 * leaves such a segment. It is read only once, because each attempt would ask all its drives.
 * A proof stays true: new extents come from old ones, and a copy of an extent that was not counted
 * counts both (accounting.ts, share).
 */
import { CfsError, inParallel } from "@cfs/core";
import type { Clock, InodeNumber, Logger, SegmentId } from "@cfs/core";
import { allExtents } from "@cfs/namespace";
import type { KvState, RegionId, Segment } from "@cfs/namespace";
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

const tablesInParallel = 8;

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
   * Of segments of one shard that count no references, those that nobody needs for certain. The
   * others are not proven yet, or are needed, which is told.
   */
  async unneededAmong(state: KvState, segments: readonly Segment[]): Promise<SegmentId[]> {
    const { references } = state;
    const asked = segments.filter(({ id }) => !this.#resting.has(id));
    const unneeded: SegmentId[] = [];
    // Homes have next to no cache, and stay as they are once their segment is dead.
    const homes = new Map<SegmentId, RegionId[] | null>();
    const homesOf = (id: SegmentId): RegionId[] | null => {
      if (!homes.has(id)) homes.set(id, references.areKnown(id) ? references.homesOf(id) : null);
      return homes.get(id) ?? null;
    };
    await state.prefetch(asked, ({ id }) => homesOf(id)?.map((region) => references.recount(region)));
    // The mark `isShared` lies in the record that is in doubt, so all are looked up.
    const referred = references.pass === "ended" ? await references.referredAmong(asked.map(({ id }) => id)) : null;
    await inParallel(asked, tablesInParallel, async (segment) => {
      const { id } = segment;
      const own = homesOf(id);
      if (referred === null || own === null) {
        if (await this.#isUnneededByTable(state, segment)) unneeded.push(id);
      } else if (await isUsed(state, id, referred.has(id) ? references.usersOf(id) : [own])) this.#needed(id);
      else unneeded.push(id);
    });
    return unneeded;
  }

  async #isUnneededByTable(state: KvState, segment: Segment): Promise<boolean> {
    const { walk } = this.#parts;
    const { id } = segment;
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

async function isUsed(state: KvState, id: SegmentId, users: AsyncIterable<readonly RegionId[]> | RegionId[][]): Promise<boolean> {
  for await (const page of users) if (page.some((region) => state.references.recount(region).has(id))) return true;
  return false;
}

function isAtOrigins(state: KvState, id: SegmentId, { pieces }: SegmentTable): boolean {
  return pieces.some(({ origin, rawBytes }) => {
    const { ino, offsetBytes } = decodeOrigin(origin);
    const extents = allExtents(state, ino as InodeNumber, offsetBytes, rawBytes, "chunk");
    return extents.some(({ source }) => source.kind === "chunk" && source.segment === id);
  });
}
