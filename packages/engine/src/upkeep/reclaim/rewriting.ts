/** The ports of a worker that stores sound data again, in a better form. */
import type { Clock } from "@cfs/core";
import type { SegmentStore } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import type { ReadPath } from "../../io/read/read-path.ts";
import type { Shards } from "../../shards/shards.ts";
import type { SegmentWriter } from "../../io/write/segment-writer.ts";
import type { Compactor } from "./compactor.ts";

export interface Rewriting {
  readonly shards: Pick<Shards, "list" | "team" | "ofInode" | "segment">;
  readonly store: SegmentStore;
  readonly reads: Pick<ReadPath, "readChunk" | "readChunks">;
  readonly writer: Pick<SegmentWriter, "write" | "rawBytesMax">;
  readonly goals: Goals;
  readonly compactor: Pick<Compactor, "compact" | "inTurn" | "hasSpace" | "referencesOf" | "moveCold">;
  /** A node is away, or data has to move for its safety. That goes first. */
  readonly isTroubled: () => boolean;
  readonly clock: Clock;
}
