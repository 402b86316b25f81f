/**
 * The records and the command of deduplication (docs/internals/dedupe.md).
 *
 * Invariant: fingerprints, the index and back references are hints. Nothing is shared or freed on
 * their word alone, so a wrong one costs space and never data.
 */
import type { InodeNumber, SegmentId } from "@cfs/core";
import type { NewSegment, Swap } from "../commands.ts";

/** Files in one command: they bound the time of a turn. */
export const dedupeFilesMax = 1024;
export const coldProgressMax = 256;

/** The key of a chunk in the index. Only a server that has read the bytes makes one. */
export interface Fingerprint {
  /** The top of the tenant whose files may share the chunk. 0: files outside all tenants. */
  readonly tenant: InodeNumber | 0;
  /** The first 52 bits of the BLAKE3 hash. */
  readonly hash: number;
}

export interface ChunkId {
  readonly segment: SegmentId;
  readonly chunkIndex: number;
}

/** A region that uses a shared or indexed segment, live or in a version. */
export interface BackReference {
  readonly segment: SegmentId;
  readonly ino: InodeNumber;
  readonly index: number;
}

/** The range of a file that may have extents without a fingerprint. */
export interface QueuedFile {
  readonly ino: InodeNumber;
  /** The `arrivals` of the shard at the last write, so that a late step ends nothing. */
  readonly arrival: number;
  readonly beginBytes: number;
  readonly endBytes: number;
}

export interface DedupeHead {
  /** How often a range has joined the queue. */
  readonly arrivals: number;
  readonly waitingFiles: number;
  readonly waitingBytes: number;
  /** Rises with each change of a setting that may concern existing files. */
  readonly searchRound: number;
  /** The search for such files has passed this inode. Null: it has ended. */
  readonly searchedTo: InodeNumber | 0 | null;
}

export type DedupeChange =
  /** New chunks enter the index. Each has the fingerprint at its own position. */
  | { readonly kind: "store"; readonly segment: NewSegment; readonly fingerprints: readonly Fingerprint[]; readonly swaps: readonly Swap[] }
  /** The sender has compared the bytes at `from` and `to`. */
  | { readonly kind: "share"; readonly swaps: readonly Swap[] }
  /** Only these ranges still wait. */
  | { readonly kind: "advance"; readonly files: readonly QueuedFile[] }
  | { readonly kind: "search"; readonly round: number; readonly inos: readonly InodeNumber[]; readonly isLast: boolean }
  /** Where the recompression of old segments is. Only its worker reads the numbers. */
  | { readonly kind: "coldProgress"; readonly numbers: readonly number[] };

/** Only with `rulesWithDedupe`. */
export interface ChangeDedupe {
  readonly type: "changeDedupe";
  readonly change: DedupeChange;
}
