/**
 * The records and the command of snapshots (docs/internals/snapshots.md).
 *
 * A cut is a numbered moment of all shards. A snapshot is a name, a directory and a cut that all
 * shards keep. The first change of a record after a kept cut saves its old value as a version.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { RetentionLock } from "../keep/keep-records.ts";
import type { KvKey } from "../kv/ordered-kv.ts";

/** Where a cut is asked for, this number means the live state. */
export const live = 0;
/** A mount tells open snapshots apart by 11 bits of a node number. */
export const snapshotsMax = 2_000;
/** Versions or names in one command: they bound the time of a turn. */
export const changeItemsMax = 256;

/** One record in each shard. */
export interface Cuts {
  /** In ascending order. */
  readonly kept: readonly number[];
  /** Not kept any more, but their versions have not been swept yet. */
  readonly dropped: readonly number[];
  /** Only in the first shard. No number up to this one is used again. */
  readonly lastReserved: number;
  /** The inodes of earlier releases have got their homes. */
  readonly isAdopted: boolean;
}

export const noCuts: Cuts = Object.freeze({ kept: [], dropped: [], lastReserved: 0, isAdopted: false });

/** Only in the first shard. */
export interface Snapshot {
  /** Unique in the file system. */
  readonly name: Name;
  readonly cut: number;
  readonly root: InodeNumber;
  /** Of the root at the cut, as bytes. For people, and for a restore after the root has gone. */
  readonly path: string;
  /** Since 1970. */
  readonly timeMs: number;
  /** The schedule of its root has made it, and deletes it. */
  readonly isScheduled: boolean;
  /** The snapshot cannot be removed while it has one. */
  readonly lock?: RetentionLock;
}

/** Only in the first shard. A directory has one at most. */
export interface Schedule {
  readonly root: InodeNumber;
  /** Of the root when the schedule was set, as bytes. */
  readonly path: string;
  readonly everyMs: number;
  /** So many of the newest snapshots stay. */
  readonly keepCount: number;
  /** For so many days, one snapshot of each stays too. */
  readonly keepDailyCount: number;
  /** Only with `rulesWithFullCharges`. A period that begins before this gets no snapshot. */
  readonly resumesMs?: number;
}

/**
 * The old value of a record, in its stored form. "trimmed": it was outside the roots of all
 * snapshots that could show it, and was given up.
 */
export type Version = Uint8Array | "absent" | "trimmed";

/** An item in the list of a record's versions. */
export interface VersionMark {
  /** The version counts for the cuts up to this one, behind that of the version before. */
  readonly cut: number;
  /** It is a region with extents in the log. So the packer need not read the other versions. */
  readonly hasLog: boolean;
}

export interface VersionId {
  readonly cut: number;
  readonly key: KvKey;
}

export type SnapshotChange =
  | { readonly kind: "reserve"; readonly cut: number }
  /** The place of this entry in the log is the cut. */
  | { readonly kind: "keep"; readonly cut: number }
  | { readonly kind: "add"; readonly snapshot: Snapshot }
  | { readonly kind: "remove"; readonly name: Name }
  | { readonly kind: "drop"; readonly cuts: readonly number[] }
  /** Removes those of the versions that no kept cut needs. */
  | { readonly kind: "sweep"; readonly versions: readonly VersionId[] }
  | { readonly kind: "swept"; readonly cut: number }
  /** The sender has proved that no snapshot shows these versions. */
  | { readonly kind: "trim"; readonly versions: readonly VersionId[] }
  /** The inodes behind these names get them as their homes. No name: all have been adopted. */
  | { readonly kind: "adopt"; readonly names: readonly { readonly parent: InodeNumber; readonly name: Name }[] }
  | { readonly kind: "schedule"; readonly schedule: Schedule }
  | { readonly kind: "unschedule"; readonly root: InodeNumber };

/** Only with `rulesWithSnapshots`. */
export interface ChangeSnapshots {
  readonly type: "changeSnapshots";
  readonly change: SnapshotChange;
}
