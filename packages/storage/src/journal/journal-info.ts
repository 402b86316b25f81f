/** What a journal reports about itself. */
import type { DriveState } from "./journal-drives.ts";
import type { FileCounts } from "./journal-file.ts";

export interface JournalFileInfo {
  readonly fileId: number;
  /**
   * 0 while the file has no record. For files older than the applied index at the last start,
   * firstIndex is exact and lastIndex a bound.
   */
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly sizeBytes: number;
  readonly usedBytes: number;
  readonly driveIds: readonly string[];
}

export interface JournalFolder extends Pick<DriveState, "directory" | "otherNames"> {
  readonly driveId: string;
  readonly isHome: boolean;
}

export interface JournalSpace {
  readonly currentFileId: number;
  /** Bytes that fit the current file. */
  readonly leftBytes: number;
  /** The one after it can take records at once. */
  readonly isNextReady: boolean;
  /** Bytes that fit that one; 0 while it is not ready. */
  readonly nextBytes: number;
  /** A file or a write waits for space on a drive. */
  readonly lacksSpace: boolean;
}

export interface JournalStatistics extends Readonly<WriterCounts>, Readonly<FileCounts> {
  readonly lastIndex: number;
  readonly durableIndex: number;
  readonly pendingBytes: number;
  readonly cachedBytes: number;
  readonly fileCount: number;
  /** Of one copy. */
  readonly totalBytes: number;
  readonly cacheHitCount: number;
  readonly driveReadCount: number;
}

/** Where a record lies. */
export interface RecordPlace {
  readonly index: number;
  readonly fileId: number;
  readonly recordOffsetBytes: number;
}

export interface WriterCounts {
  appendCount: number;
  /** The records among them that native code has acknowledged. */
  nativeCount: number;
  frameCount: number;
  frameBytes: number;
  stallCount: number;
}
