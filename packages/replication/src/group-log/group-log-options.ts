/** What a group log is built from, and its settings with their defaults. */
import type { CfsError, Clock, Logger, Random } from "@cfs/core";
import type { GroupLogStatistics } from "../group-log.ts";

import type { Crc32c, Io, JournalDrive, JournalOptions, JournalStatistics } from "@cfs/storage";
import { blockBytes } from "@cfs/storage";

export interface GroupLogParts {
  readonly io: Io;
  /** The native one: every byte of the log goes through it. */
  readonly crc32c: Crc32c;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Facts for the owner. Called synchronously; they must not throw. */
export interface GroupLogListener {
  /** A drive failed or hung: the log has dropped it and goes on without it. */
  readonly onDriveFailed?: (drive: JournalDrive, error: CfsError) => void;
  /** A write to every copy took this long; once per write. */
  readonly onSynced?: (milliseconds: number) => void;
  /** As in `JournalListener`. */
  readonly onLoneCopy?: (driveId: string | null) => void;
}

export interface GroupLogOptions extends Omit<JournalOptions, "appliedIndex" | "totalBytesMax"> {
  readonly drives: readonly JournalDrive[];
  /**
   * Bytes of all files of one copy above which old files are emptied by moving what little they
   * still hold. Default four files.
   */
  readonly reclaimBytes?: number;
  /**
   * … above which the log is full: payloads are refused until something was compacted or packed.
   * Default 4 GiB.
   */
  readonly totalBytesMax?: number;
  /** Compacted entries that stay on the drives for members that lack them. Default 0. */
  readonly backlogBytesMax?: number;
}

/** What the files cost, beyond what the port says. */
export interface FileLogStatistics extends GroupLogStatistics {
  readonly journal: JournalStatistics;
}

/**
 * Room at the end of a file that only what frees old ones may use: 2 MiB, an eighth of a small
 * file, and a few blocks at least.
 */
export function reserveBytes(fileBytes: number): number {
  return Math.min(2 << 20, Math.max(4, Math.floor(fileBytes / 8 / blockBytes)) * blockBytes);
}
