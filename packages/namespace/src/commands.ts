/**
 * The commands: every change of the state is one of these, and carries all that decides its
 * outcome.
 *
 * Invariant: the same commands on the same state give the same state and the same results, on a
 * client's partial copy and on the server (except content and allocatedBytes, which only the server
 * has). Encodings are in command-format.ts. Times are those of the client that made the command.
 */
import type { ClientId, InodeNumber, Name, SegmentId } from "@cfs/core";
import type { ChangeLedger } from "./snapshots/ledger-format.ts";
import type { ChangeDamage } from "./damage/damage-format.ts";
import type { ChangeFigures } from "./figures/figure-format.ts";
import type { ChangeRests } from "./rests/rest-format.ts";
import type { ChangeSpreads } from "./spreads/spreads.ts";
import type { SetScrub } from "./content/scrub-progress.ts";
import type { DeriveKeys } from "./derived/derived-format.ts";
import type { ChangeDedupe } from "./dedupe/dedupe-records.ts";
import type { ChangeFeed } from "./feed/feed-records.ts";
import type { ChangeScreening } from "./screening/screening-format.ts";
import type { CompareReplicas } from "./state/comparison.ts";
import type { Group } from "./format/group-format.ts";
import type { ChangeKeep } from "./keep/keep-records.ts";
import type { Mend } from "./operations/mend.ts";
import type { ChangeOrigin } from "./origins/origin-records.ts";
import type { ChangeQuotas } from "./quotas/quota-records.ts";
import type { Reclaim } from "./references/reference-format.ts";
import type { ChangeSnapshots } from "./snapshots/snapshot-records.ts";
import type { ChunkShape, DriveRecord, ExtentSource, FileKind, FragmentPlace, NodeRecord, Suspension, Spreading } from "./state/records.ts";
import type { ChangeTier } from "./tier/change-tier.ts";
import type { Crossing, TransactionId } from "./transaction/transactions.ts";
import type { ChangeTrash, TrashId } from "./trash/trash-records.ts";
import type { ChangeTrees } from "./trees/tree-records.ts";
import type { ChangeTrust } from "./trust/trust-records.ts";

export interface Caller {
  readonly uid: number;
  readonly gid: number;
  /**
   * Null: the kernel has judged already, and nothing is refused here; set-id bits still follow uid
   * and gid.
   */
  readonly groups: readonly number[] | null;
}

export interface Moment {
  readonly sec: number;
  readonly nsec: number;
}

interface Change {
  readonly caller: Caller;
  readonly time: Moment;
}

export interface NameChange extends Change {
  /** Other mounts change the directory too, so a later change may be applied before this one. */
  readonly isConcurrent?: true;
}

export interface MakeNode extends NameChange {
  readonly type: "makeNode";
  readonly parent: InodeNumber;
  /**
   * Null makes an orphan without a name (O_TMPFILE); the server records it as open by the session.
   */
  readonly name: Name | null;
  /** From the session's grant. */
  readonly ino: InodeNumber;
  readonly kind: FileKind;
  readonly mode: number;
  readonly umask: number;
  readonly rdev: number;
  readonly target: Uint8Array | null;
}

interface RoutedChange extends NameChange {
  /** Its home shard, if that is not the one of `parent`. No log has this field. */
  readonly via?: number;
}

export interface Link extends RoutedChange {
  readonly type: "link";
  /** The entry of the trash that ends with this. Then the inode may be a removed directory. */
  readonly restores?: Omit<TrashId, "ino">;
  readonly ino: InodeNumber;
  readonly parent: InodeNumber;
  readonly name: Name;
}

/** Also rmdir: `directory` says which of the two was called. */
export interface Unlink extends RoutedChange {
  readonly type: "unlink";
  readonly parent: InodeNumber;
  readonly name: Name;
  readonly directory: boolean;
  /** If the name leads to this file, a reap of it follows in the same step. */
  readonly reaps?: InodeNumber;
}

export interface Rename extends RoutedChange {
  readonly type: "rename";
  readonly parent: InodeNumber;
  readonly name: Name;
  readonly newParent: InodeNumber;
  readonly newName: Name;
  /** RENAME_NOREPLACE 1, RENAME_EXCHANGE 2, RENAME_WHITEOUT 4. */
  readonly flags: number;
  /** From the session's grant, for the whiteout device; 0 without RENAME_WHITEOUT. */
  readonly whiteout: InodeNumber | 0;
}

export interface SetAttributes extends Change {
  readonly type: "setAttributes";
  readonly ino: InodeNumber;
  readonly mode: number | null;
  readonly uid: number | null;
  readonly gid: number | null;
  readonly sizeBytes: number | null;
  readonly atime: Moment | null;
  readonly mtime: Moment | null;
  /** Null: `time`. */
  readonly ctime: Moment | null;
  /**
   * True when atime or mtime is "now" or comes from a kernel's cache: then write access is enough,
   * ownership is not asked for.
   */
  readonly isTouch: boolean;
  readonly killSetId: boolean;
}

export const noAttributeChange: Omit<SetAttributes, "ino" | "caller" | "time"> = {
  type: "setAttributes",
  mode: null,
  uid: null,
  gid: null,
  sizeBytes: null,
  atime: null,
  mtime: null,
  ctime: null,
  isTouch: false,
  killSetId: false,
};

/** Replaces the flags of an inode (inode-flags.ts). */
export interface SetFlags extends Change {
  readonly type: "setFlags";
  readonly ino: InodeNumber;
  readonly flags: number;
}

export interface SetXattr extends Change {
  readonly type: "setXattr";
  readonly ino: InodeNumber;
  readonly name: string;
  /** Null removes. */
  readonly value: Uint8Array | null;
  /** XATTR_CREATE 1, XATTR_REPLACE 2; or `xattrLocks`. */
  readonly flags: number;
  readonly killSetGid: boolean;
}

/**
 * Bytes of a write: in the command (inline), beside it in the log (payload), or already in a
 * segment (the server rewrites payload to chunks).
 */
export type WriteSource =
  | { readonly kind: "inline"; readonly bytes: Uint8Array }
  | { readonly kind: "payload" }
  | { readonly kind: "extents"; readonly extents: readonly { readonly lengthBytes: number; readonly source: ExtentSource }[] };

export interface Write extends Change {
  readonly type: "write";
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly source: WriteSource;
  /** mtime and ctime become `time`. False when a kernel's writeback cache owns the times. */
  readonly setTimes: boolean;
  readonly killSetId: boolean;
  /** The bytes are the inode's inline data moving to content; size and times stay. */
  readonly spill: boolean;
  /** Other mounts write the file at the same time, so its times only rise. Rules version 11. */
  readonly isShared?: true;
  /** The server may reject it for lack of space, because a close waits for it. Rules version 11. */
  readonly mayFail?: true;
}

/** fallocate: reserve, punch, zero. */
export interface Allocate extends Change {
  readonly type: "allocate";
  readonly ino: InodeNumber;
  readonly action: "reserve" | "punch" | "zero";
  readonly keepSize: boolean;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

/**
 * Shares extents; the source must hold no inline data (the vfs writes those instead). Ranges do not
 * overlap in one file.
 */
export interface CopyRange extends Change {
  readonly type: "copyRange";
  /**
   * The source is read at this kept cut. A mount does not have that inode, so the range must lie
   * inside it, and have at most `cloneBytesMax`.
   */
  readonly cut?: number;
  readonly source: InodeNumber;
  readonly sourceOffsetBytes: number;
  readonly target: InodeNumber;
  readonly targetOffsetBytes: number;
  readonly lengthBytes: number;
}

/** An orphan that nobody holds open any more: it goes. A no-op for an inode with links. */
export interface Reap {
  readonly type: "reap";
  readonly ino: InodeNumber;
}

/* From here on only the server makes commands. */

/**
 * A file without links that its session does not need any more stays for another one, which has it
 * open.
 */
export interface HandOver {
  readonly type: "handOver";
  readonly ino: InodeNumber;
  readonly clientId: ClientId;
}

/**
 * The server could not carry out a client's command, for want of space: it changes nothing, and its
 * sequence number is used.
 */
export interface Refuse {
  readonly type: "refuse";
  readonly errno: number;
}

export interface OpenSession {
  readonly type: "openSession";
  readonly clientId: ClientId;
}

/** Its orphans are listed by the server and reaped by commands of their own. */
export interface CloseSession {
  readonly type: "closeSession";
  readonly clientId: ClientId;
}

/** Suspends a session, or with null lets it go on. Only with `rulesWithSuspension`. */
export interface SetSuspension {
  readonly type: "setSuspension";
  readonly clientId: ClientId;
  readonly suspension: Suspension | null;
}

/** Gives the session the next `count` inode counts. */
export interface GrantInodes {
  readonly type: "grantInodes";
  readonly clientId: ClientId;
  readonly count: number;
}

/** The shard gives up what is left of these counts of one stripe. Only with `rulesWithLoans`. */
export interface LendInodes {
  readonly type: "lendInodes";
  readonly begin: number;
  readonly end: number;
}

/** Another shard has given up these counts. */
export type BorrowInodes = Omit<LendInodes, "type"> & { readonly type: "borrowInodes" };
export type CountCommand = GrantInodes | LendInodes | BorrowInodes;

export interface NewSegment {
  readonly id: SegmentId;
  readonly k: number;
  readonly m: number;
  readonly fragmentBytes: number;
  readonly segmentBytes: number;
  readonly places: readonly FragmentPlace[];
  /** Without references: the extents that follow in the same command count them. */
  readonly chunks: readonly ChunkShape[];
  /** Only with `rulesWithClasses`. */
  readonly hasOwnCode?: true;
  /** Only with `rulesWithStamps`. */
  readonly stamp?: string | undefined;
}

/**
 * A large write that went straight to a segment: the segment appears and the writes point at it, at
 * once.
 */
export interface WriteSegment {
  readonly type: "writeSegment";
  readonly segment: NewSegment;
  /** Each with source kind "extents". */
  readonly writes: readonly Write[];
}

/**
 * One swap of the packer or the compactor: where [offset, offset+length) still comes from `from`,
 * it comes from `to`.
 */
export interface Swap {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly from: ExtentSource;
  readonly to: ExtentSource;
}

export interface Publish {
  readonly type: "publish";
  readonly segment: NewSegment;
  readonly swaps: readonly Swap[];
}

/** A repaired or moved fragment. */
export interface Relocate {
  readonly type: "relocate";
  readonly segment: SegmentId;
  readonly fragment: number;
  readonly from: FragmentPlace;
  readonly to: FragmentPlace;
}

/** Second phase of deletion: the fragments are gone. Only a segment without live bytes. */
export interface DropSegment {
  readonly type: "dropSegment";
  readonly segment: SegmentId;
}

/** Drops up to `regionsMax` regions of content that no inode owns any more. */
export interface DropContent {
  readonly type: "dropContent";
  readonly ino: InodeNumber;
  readonly regionsMax: number;
}

/**
 * A truncate to `sizeBytes` begins that takes several commands; null: there is none. The command
 * that reaches the size ends it.
 */
export interface IntendTruncate {
  readonly type: "intendTruncate";
  readonly ino: InodeNumber;
  readonly sizeBytes: number | null;
}

export interface SetDrive {
  readonly type: "setDrive";
  readonly drive: DriveRecord;
}

export interface SetSpreading {
  readonly type: "setSpreading";
  readonly spreading: Spreading;
}

/** Sets `Superblock.areHoldersRecorded`. */
export interface RecordHolders {
  readonly type: "recordHolders";
  readonly areRecorded: boolean;
}

/** The shard applies later entries by newer rules. */
export interface RaiseRules {
  readonly type: "raiseRules";
  readonly version: number;
  /** From `rulesWithStamps` on, for a shard that may have segments (content/stamps.ts). */
  readonly salt?: string | undefined;
}

/** A node joins, or what is known of it changes. */
export interface SetNode {
  readonly type: "setNode";
  readonly node: NodeRecord;
}

/** The first command of each shard of a new file system. Shard 0 gets the root directory. */
export interface Format {
  readonly type: "format";
  readonly clusterId: string;
  readonly shard: number;
  /** 1 to `shardCountMax`. */
  readonly shardCount: number;
  readonly drives: readonly DriveRecord[];
  /** As in the superblock. */
  readonly isAuto?: true;
  readonly uid: number;
  readonly gid: number;
  readonly time: Moment;
}

/* A transaction over several shards; transaction/apply-transaction.ts. */

/** A shard says that it can carry out its part, and locks what that needs. */
export interface Prepare {
  readonly type: "prepare";
  readonly crossing: Crossing;
  /** Later transactions of its chain. Each builds on those before, and all are prepared or none. */
  readonly chained?: readonly Crossing[];
}

/** The shard of the command decides: it carries out its part, and the client has its answer. */
export interface Decide {
  readonly type: "decide";
  readonly crossing: Crossing;
  /** The shards that have prepared. */
  readonly participants: readonly number[];
  /** It counts only if the transaction with the number before is decided. */
  readonly isChained?: true;
}

/** A shard that has prepared carries out its part, or drops it. */
export interface Finish {
  readonly type: "finish";
  readonly id: TransactionId;
  readonly isCommitted: boolean;
  /** It stands for so many numbers from `id` on. */
  readonly count?: number;
}

/** All have finished: nobody will ask for the decision. */
export interface Forget {
  readonly type: "forget";
  readonly id: TransactionId;
  /** As in `finish`. */
  readonly count?: number;
}

/** What a client may send. */
export type ClientCommand = MakeNode | Link | Unlink | Rename | SetAttributes | SetXattr | SetFlags | Write | Allocate | CopyRange | Reap;

export const clientCommandTypes: ReadonlySet<string> = new Set<ClientCommand["type"]>([
  "makeNode",
  "link",
  "unlink",
  "rename",
  "setAttributes",
  "setXattr",
  "setFlags",
  "write",
  "allocate",
  "copyRange",
  "reap",
]);

export type Command =
  | ClientCommand
  | HandOver
  | Refuse
  | OpenSession
  | CloseSession
  | SetSuspension
  | CountCommand
  | WriteSegment
  | Group
  | Publish
  | Relocate
  | DropSegment
  | DeriveKeys
  | SetScrub
  | ChangeSpreads
  | ChangeRests
  | ChangeFigures
  | ChangeDamage
  | ChangeLedger
  | ChangeScreening
  | CompareReplicas
  | DropContent
  | Reclaim
  | IntendTruncate
  | SetDrive
  | SetNode
  | ChangeTier
  | ChangeKeep
  | ChangeOrigin
  | ChangeSnapshots
  | ChangeTrash
  | ChangeFeed
  | ChangeTrees
  | ChangeDedupe
  | ChangeQuotas
  | RaiseRules
  | SetSpreading
  | RecordHolders
  | ChangeTrust
  | Format
  | Mend
  | Prepare
  | Decide
  | Finish
  | Forget;
