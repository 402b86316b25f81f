/**
 * The port to the write-ahead log that all Raft groups of a node share. The storage package implements it over its Io.
 *
 * Invariants that the log keeps: an append is durable, all of it, when its promise resolves; appends become durable in the order of the calls
 * (only compact() overtakes those that wait for room);
 * after a crash the log is a prefix of what was appended, with everything in it that was acknowledged, or opening it fails. What it shows in
 * `groups` changes only when it is durable. After a failed write nothing is durable any more: the log is broken until it is opened again. A full
 * drive is no failure: appends wait.
 */
import type { CfsError } from "@cfs/core";
import type { LentGroup, LoanNews, NativeAppends } from "@cfs/native";
import type { Entry, HardState, SnapshotMeta } from "raft-ts";
import type { Backlogs } from "./backlog/backlogs.ts";
import type { GroupEntries } from "./group-entries.ts";

/** Number of a group in the cluster: a safe integer from 1. */
export type GroupId = number;

/** Gets the payload of `indexes[at]`. The bytes are valid only during the call. */
export type PayloadReader = (at: number, payload: Uint8Array) => void;

/** Bytes that travel beside an entry: never in memory for long, read by group and index. */
export interface Payload {
  readonly index: number;
  readonly term: number;
  /** Given to the log until the append is done. */
  readonly bytes: Uint8Array;
}

/**
 * What one group wants written in a turn; one update of a group in an append. A new group begins with an update that has nothing but an
 * installed snapshot of index 0 and the first configuration.
 */
export interface GroupUpdate {
  readonly group: GroupId;
  /** All that the log has of the group goes. With a snapshot, the group begins anew in the same atomic step. */
  readonly isRemoved: boolean;
  readonly hardState: HardState | null;
  /**
   * The state machine holds everything up to here durably. `compacted`: entries up to it go, later ones stay. `installed`: the state came from
   * another replica, and all entries go.
   */
  readonly snapshot: { readonly how: "compacted" | "installed"; readonly meta: SnapshotMeta } | null;
  /** Consecutive; they replace every entry from the first one's index on. */
  readonly entries: readonly Entry[];
  /** Of entries above, or of such as are in the log. */
  readonly payloads: readonly Payload[];
}

/** Whether the state of the group still needs the payload of an entry that was compacted away. */
export type PayloadUse = (group: GroupId, index: number) => boolean;

export interface GroupLogStatistics {
  readonly fileCount: number;
  readonly totalBytes: number;
  /** Frames written, one per append unless it is very large, and their bytes. */
  readonly frameCount: number;
  readonly frameBytes: number;
  /** Written again so that an old file could go. */
  readonly movedBytes: number;
  readonly reclaimedFiles: number;
}

/** On the drive. `low`: the next file cannot be made; appends go on as long as the newest one has room. `none`: appends wait. */
export type GroupLogRoom = "enough" | "low" | "none";

export interface AppendOptions {
  /** Ends a wait for room with INTERRUPTED. Then it is not known what was written: the log is broken. */
  readonly signal?: AbortSignal;
}

/** Gets the entries that have become durable during a loan. It must not append. */
export type LoanListener = (stored: ReadonlyMap<GroupId, readonly Entry[]>, news: LoanNews) => void;

export interface GroupLog {
  /** Every group that the log knows, as it is durable. */
  readonly groups: ReadonlyMap<GroupId, GroupEntries>;
  readonly backlogs: Backlogs;
  /** One write for all groups; resolves when it is durable. Waits while the drive is full. Rejects when the log is broken. */
  append(updates: readonly GroupUpdate[], options?: AppendOptions): Promise<void>;
  /**
   * The state of the group is durable up to `meta`: the same as an update that says `compacted`, but ahead of appends that wait for room, out of a reserve.
   * False: there is no room for that either, and nothing happened.
   */
  compact(group: GroupId, meta: SnapshotMeta): Promise<boolean>;
  /**
   * Fails with NOT_FOUND when the payload is not here or is of another term, and with CORRUPT when
   * it is damaged. Term 0 accepts any term. The bytes are the caller's.
   */
  readPayload(group: GroupId, index: number, term?: number): Promise<Uint8Array>;
  /** Lends those of many entries, in any order, until the promise settles. Neighbours come with one read. */
  readPayloads(group: GroupId, indexes: readonly number[], terms: readonly number[], use: PayloadReader): Promise<void>;
  /** Native code continues these groups, until `recall` or the next use of the log. False: not now. */
  lend?(appends: NativeAppends, groups: readonly LentGroup[], onEnded: LoanListener): boolean;
  recall?(): void;
  /** Null when there is room for new work; otherwise resolves when there is: back-pressure, asked before a proposal. */
  whenRoom(): Promise<void> | null;
  /** The longest data of an entry, or payload, that it takes. */
  readonly dataBytesMax: number;
  /** Lets old files go; what is needed of them is written again at the end. To be called now and then; does nothing while there is room. */
  reclaim(isInUse: PayloadUse): Promise<void>;
  readonly fileCount: number;
  readonly room: GroupLogRoom;
  /** Above its bound, or the drive is short of room: refuse payloads until something was compacted or packed. */
  readonly isFull: boolean;
  /** Why nothing can be written any more, or null. */
  readonly broken: CfsError | null;
  readonly statistics: GroupLogStatistics;
  /** Waits for what runs. Idempotent. */
  close(): Promise<void>;
}

export const noUpdate: Omit<GroupUpdate, "group"> = { isRemoved: false, hardState: null, snapshot: null, entries: [], payloads: [] };
