/** The ports of a worker that stores sound data again, in a better form. */
import type { Clock } from "@cfs/core";
import type { Segment } from "@cfs/namespace";
import type { SegmentStore } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import type { ReadPath } from "../../io/read/read-path.ts";
import type { Shards } from "../../shards/shards.ts";
import type { SegmentWriter } from "../../io/write/segment-writer.ts";
import type { Compactor } from "./compactor.ts";

export interface Rewriting {
  readonly shards: Pick<Shards, "list" | "offer" | "hasInode" | "ofSegment" | "ofInode" | "segment">;
  readonly store: SegmentStore;
  readonly reads: Pick<ReadPath, "readChunk" | "readChunks">;
  readonly writer: Pick<SegmentWriter, "write" | "rawBytesMax">;
  readonly goals: Goals;
  readonly compactor: Pick<Compactor, "compact" | "inTurn" | "hasSpace" | "referencesOf" | "moveCold">;
  /** Data has to move for its safety. That goes first. */
  readonly isTroubled: () => boolean;
  readonly clock: Clock;
}

/**
 * Optional work on such a segment waits for the node. Any other segment shows that the nodes which
 * answer can hold a copy as safely.
 */
export function needsAwayNode(store: Pick<SegmentStore, "isAway">, { places }: Pick<Segment, "places">): boolean {
  return places.some(({ drive }) => store.isAway(drive));
}
