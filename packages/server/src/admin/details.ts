/**
 * The `details` of a status reply: figures of every part of a node, for people, dashboards and
 * `cfs admin status`.
 *
 * Carried as a JSON tree; fields are added, never renamed. Sizes are bytes, times are milliseconds
 * unless the name says otherwise.
 */
import type { Client, Node, ReduceSavings, TierStatus } from "@cfs/api";
import type { ConnectionDetails, DrainDetails, MoveDetails } from "@cfs/cluster";
import type { Progress } from "@cfs/core";
import type { SpaceReport } from "@cfs/drives";
import type { DarkPaths, ScrubFigures } from "@cfs/engine";
import type { HealthLevel } from "./health.ts";

/** Which losses the stored data survives now. The sizes are explained in census.ts. */
export interface ProtectionDetails {
  /** False when the drives, servers or shards have changed since these figures were counted. */
  readonly isCurrent: boolean;
  /** So many drives can be lost while all segments stay readable. */
  readonly drives: number;
  /** So many servers, or failure domains, can be lost while everything goes on. */
  readonly nodes: number;
  readonly domains: number;
  /** What the failure domains are, such as "rack"; null without such labels. */
  readonly domainLabel: string | null;
  /** `nodes` counts whole hosts, as it does where they stand in racks. */
  readonly countsHosts?: true;
  readonly unreadableBytes: number;
  /** Only while it is not 0. */
  readonly doubtfulBytes?: number;
  readonly degradedBytes: number;
  readonly nodeRiskBytes: number;
  readonly domainRiskBytes: number;
  /** File data in the journal that may have too few copies, because the voters have changed. */
  readonly exposedLogBytes: number;
}

export interface SnapshotDetails {
  readonly count: number;
  /** File data that only snapshots hold, at the last count. */
  readonly heldBytes: number;
  readonly scheduleCount: number;
  readonly failingScheduleCount: number;
}

/** The shards that lack a majority, and where the tree leads into them. */
export interface DarkDetails extends Readonly<DarkPaths> {
  readonly shards: readonly number[];
  /** They wait for these servers. */
  readonly servers: readonly number[];
}

/** The mounts of releases before 0.3.0. Each fail-over pauses them. */
export interface EpochDetails {
  /** Always empty. Scripts may still read it. */
  readonly servers: readonly number[];
  /** `isAlone`: it has a write-back cache. */
  readonly mounts: readonly { readonly clientId: string; readonly host: string; readonly mountpoint: string; readonly isAlone: boolean }[];
}

export interface NodeDetails {
  /** Absent for one server, and without such mounts. */
  readonly epochs?: EpochDetails;
  /** Absent while all shards work. With it, the other figures lack the dark shards. */
  readonly dark?: DarkDetails;
  /** An older release does not report them. */
  readonly snapshots?: SnapshotDetails;
  /** At the last count. Absent until a directory gets dedupe or zstd. */
  readonly reduction?: ReduceSavings;
  /** Absent without an S3 tier. */
  readonly tier?: TierStatus;
  readonly nodes: readonly Node[];
  readonly protection: ProtectionDetails;
  /** An older release does not report it. `earlyBytes` were purged for lack of space. */
  readonly trash?: {
    readonly directoryCount: number;
    readonly entryCount: number;
    readonly heldBytes: number;
    readonly earlyBytes: number;
  };
  /** Of the server with the oldest unchecked data. An older release does not report it. */
  readonly scrub?: ScrubFigures;
  /** Data that is being rebuilt, moved or re-encoded; null when there is none. */
  readonly healing: Progress | null;
  readonly drains: readonly DrainDetails[];
  readonly health: { readonly level: HealthLevel; readonly notes: readonly string[] };
  readonly space: SpaceReport;
  /** k data and m parity fragments of new segments; null without a healthy drive. */
  readonly layout: { readonly k: number; readonly m: number } | null;
  /** By the setting of the root directory. An older release does not report them. */
  readonly codes?: { readonly newCode: string; readonly restingCode: string };
  readonly journal: {
    /** Entries of the logs of all shards, all of them applied and durable. */
    readonly appliedIndex: number;
    readonly pendingBytes: number;
    readonly files: number;
    /** On all drives together. */
    readonly bytes: number;
    readonly copies: number;
  };
  readonly packing: { readonly waitingBytes: number; readonly waitingWrites: number; readonly segmentsPacked: number };
  readonly segments: { readonly count: number; readonly dead: number; readonly dropped: number; readonly compacted: number };
  readonly repair: {
    readonly queued: number;
    /** Lost, and no drive has space for them. */
    readonly unplaced: number;
    readonly repaired: number;
    readonly repairedBytes: number;
    readonly problems: readonly string[];
    readonly moves: readonly MoveDetails[];
  };
  /** Segments that were written to fewer drives, re-encoded since the start. */
  readonly reencode: { readonly waiting: number; readonly done: number; readonly bytes: number; readonly hasSpace: boolean };
  readonly reads: { readonly bytes: number; readonly degraded: number; readonly checksumErrors: number };
  readonly sessions: readonly Client[];
  /** An older release does not report them. */
  readonly connections?: ConnectionDetails;
  readonly inodes: number;
  /** Of the file system, fixed when it was created. */
  readonly shards: number;
  readonly io: {
    readonly kind: string;
    readonly description: string;
    /** For how long no drive has answered; null while one does. */
    readonly silentMs: number | null;
  };
  readonly memory: {
    readonly residentBytes: number;
    readonly heapBytes: number;
    readonly poolBytes: number;
    /** An older release has no budget. */
    readonly budget?: { readonly totalBytes: number; readonly stateCacheBytes: number; readonly stateCacheUsedBytes: number };
  };
}
