/**
 * The records and the command that say how long files stay: at least,
 * or at most. Times are those of a server.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { Moment } from "../commands.ts";

/** Of each kind. */
export const keepRootsMax = 256;
/** Files in one command: they bound the time of a turn. */
export const keepItemsMax = 256;
/** The end of the year 9999. */
export const dateSecMax = 253_402_300_799;

/** Of a file or a snapshot. */
export interface RetentionLock {
  /** Since 1970; 0 without a date. The lock lasts until a server has taken the date away. */
  readonly untilSec: number;
  readonly isHeld: boolean;
}

export const noLock: RetentionLock = Object.freeze({ untilSec: 0, isHeld: false });

export function isNoLock({ untilSec, isHeld }: RetentionLock): boolean {
  return untilSec === 0 && !isHeld;
}

/** A hold without a date is never due. */
export function dueSecOf({ untilSec }: RetentionLock): number {
  return untilSec || dateSecMax + 1;
}

/** A directory that has a setting. */
export interface KeepRoot {
  readonly root: InodeNumber;
  /** Of the directory when it was set, as bytes. */
  readonly path: string;
}

/** New files below the directory are locked. The nearest default above a file counts. */
export interface RetentionDefault extends KeepRoot {
  /** The date lies so long after the moment of the lock. */
  readonly keepSec: number;
  /** A file is locked when it has not changed for so long. */
  readonly afterSec: number;
}

export interface CacheDirectory extends KeepRoot {
  /** 0: no limit. */
  readonly ttlSec: number;
  /** 0: no limit. */
  readonly sizeBytes: number;
  /** The state comes from a bucket, which lacks the data of caches. Such files are still to go. */
  readonly isRestored: boolean;
}

/** All shards have a copy. That of the first shard counts. */
export interface KeepSettings {
  /** Rises with each change; 0 before the first. */
  readonly number: number;
  readonly defaults: readonly RetentionDefault[];
  readonly caches: readonly CacheDirectory[];
}

export interface KeepSums {
  readonly lockedCount: number;
  /** Those of them that have a legal hold. */
  readonly heldCount: number;
  /** New files that wait for their lock. */
  readonly waitingCount: number;
}

/** A place in a list that is ordered by the moment at which the worker has to act. */
export interface Due {
  readonly dueSec: number;
  readonly ino: InodeNumber;
}

/** Each locked file has one, at `dueSecOf` its lock. */
export interface LockedFile {
  /** It had the flag before its lock. */
  readonly wasImmutable: boolean;
  readonly isHeld: boolean;
}

/**
 * A file or a directory that has come to a directory while some default was set. It is due at 0
 * until the worker has seen it.
 */
export interface WaitingFile {
  readonly directory: InodeNumber;
  /** Rises when the file arrives again, so that a step which has not seen that ends nothing. */
  readonly round: number;
  /** Differs after each change of the file. */
  readonly stamp: string;
  /** When the worker first saw this stamp. */
  readonly sinceSec: number;
}

export interface WaitingStep extends Due {
  readonly round: number;
  /** Null: the file does not wait any more. */
  readonly next: (Pick<WaitingFile, "stamp" | "sinceSec"> & { readonly dueSec: number }) | null;
}

/** A file, or a snapshot. */
export type LockTarget = InodeNumber | Name;

/** The numbers are on disk: never changed. */
export const topUses = ["none", "retention", "cache"] as const;
export type TopUse = (typeof topUses)[number];

export type KeepChange =
  | { readonly kind: "settings"; readonly settings: KeepSettings }
  /** 0 takes the date away. A date that lies behind `time` can only grow. */
  | { readonly kind: "date"; readonly target: LockTarget; readonly untilSec: number; readonly time: Moment }
  | { readonly kind: "hold"; readonly target: LockTarget; readonly isHeld: boolean; readonly time: Moment }
  | { readonly kind: "wait"; readonly steps: readonly WaitingStep[] }
  /** These inodes wait as if they had just come to the directory. */
  | { readonly kind: "arrive"; readonly directory: InodeNumber; readonly inos: readonly InodeNumber[] }
  /** Marks a directory, or takes its marks away (cache-marks.ts). */
  | { readonly kind: "top"; readonly target: InodeNumber; readonly use: TopUse }
  /** These files of caches were read, and get this access time. */
  | { readonly kind: "used"; readonly uses: readonly { readonly ino: InodeNumber; readonly time: Moment }[] };

/** Only with `rulesWithSnapshots`. */
export interface ChangeKeep {
  readonly type: "changeKeep";
  readonly change: KeepChange;
}
