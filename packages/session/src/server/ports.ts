/**
 * What the sessions of a server need from the rest of it: the log of a shard, the drives, and the
 * figures. The engine of a storage node implements all of it.
 */
import type { ClientId, IdRange, InodeNumber, Name } from "@cfs/core";
import type {
  Account,
  Amount,
  ClientCommand,
  Command,
  CreditAnswer,
  CreditWish,
  ExtentSource,
  FeedPage,
  KvState,
  Missing,
  NewSegment,
  Outcome,
  Placement,
  PlannedTransaction,
  QuotaNews,
  QuotaReport,
  RecordCopy,
  SentCommand,
  Tenant,
  TrashId,
  Usage,
  WatchEvent,
  WatchQuery,
} from "@cfs/namespace";
import type { EarlierMountPeers } from "../earlier/earlier-mounts.ts";
import type { Allotment } from "../format/allotment-format.ts";
import type { ShardMap } from "../format/map-format.ts";
import type { PlannedFile, PlanPiece } from "../format/plan-format.ts";
import type { PlanRequest } from "../format/request-format.ts";
import type { TrashPage, TrashQuery } from "../format/trash-format.ts";
import type { SnapshotEntry } from "../format/view-format.ts";
import type { LockedFile } from "../locks/lock-table.ts";
import type { TakenLocks } from "../locks/suspended-locks.ts";
import type { SegmentPiece } from "../writes/write-group.ts";

/** One command for the log. */
export interface Proposal extends SentCommand {
  /** Given until the promise settles. */
  readonly payload: Uint8Array | null;
}

export interface Committed {
  /** The entry's index in the log; a payload is read by it. */
  readonly index: number;
  readonly outcome: Outcome;
}

/** Transactions that the other shards prepare ahead. `ShardLog.propose` then decides them. */
export interface ShardChains {
  countMax(clientId: ClientId): number;
  /** For the first commands. Null for one that needs no other shard. */
  plan(clientId: ClientId, commands: readonly ClientCommand[]): Promise<readonly (PlannedTransaction | null)[]>;
  begin(clientId: ClientId, steps: readonly (PlannedTransaction & { readonly seq: number })[]): OpenChain;
}

export interface OpenChain {
  readonly prepared: Promise<void>;
  /** Its remaining commands need a new plan. */
  readonly isBroken: boolean;
  end(): void;
}

/**
 * The log of a shard, and the state that its commands made. A command that needs other shards too
 * is carried out in all of them.
 */
export interface ShardLog {
  readonly state: KvState;
  /** The number of the first map in which this node has served it without a break. */
  readonly since?: number;
  /** Applied in the order of the calls. What it resolves for is durable, and `state` shows it. */
  propose(proposal: Proposal): Promise<Committed>;
  /**
   * A faster `propose` for commands that may need other shards, when all earlier ones are applied.
   * Several are a series (`mayJoinSeries`). A log without transactions lacks it.
   */
  proposeCrossing?(proposals: readonly Proposal[]): Promise<Committed>[];
  readonly chains?: ShardChains;
  /** A command of the server's own. Resolves with its outcome, whatever it is. */
  run(command: Command): Promise<Outcome>;
  /** As `run`, for a command that must succeed. Throws `refusal` otherwise. */
  commit(command: Command, refusal: string): Promise<Outcome>;
  /** Null when the log takes a proposal with so much payload, else a promise to wait for. */
  whenRoom(payloadBytes: number): Promise<void> | null;
  /**
   * Null when the inode can be read. Else a transaction is about to change it: wait, and ask again.
   */
  whenUnlocked(ino: InodeNumber): Promise<void> | null;
  /** Throws UNREACHABLE if only a dark shard could unlock the inode. */
  mustNotBeStranded?(ino: InodeNumber): void;
  /** Resolves when this node has still led the shard after the call. */
  confirm?(): Promise<void>;
}

/** The shards of a file system. */
export interface ShardLogs<Log = ShardLog> {
  readonly placement: Placement;
  /** By number; null for those that another node serves. */
  readonly list: readonly (Log | null)[];
}

/** A session that a node needs in these shards. Without any, the node only asks if it lives. */
export interface Summon {
  readonly clientId: ClientId;
  readonly shards: readonly number[];
}

/** What a fence waits for: the licences of absent nodes, and then also the leases of the mount. */
export type FenceWait = "nothing" | "licences" | "leases";

/** The other nodes that serve. Calls fail when this node has lost the role that they need. */
export interface OtherServers {
  /** This node decides which sessions exist. */
  readonly isCoordinator: boolean;
  readonly map: ShardMap;
  readonly earlierMounts: EarlierMountPeers;
  /** HOST:PORT. */
  readonly coordinator: string;
  /** No session can be suspended or evicted now without this node. */
  readonly isLicensed: boolean;
  /** Other nodes may serve under a later map than this one has. */
  readonly isMapOld: boolean;
  /** Calls `Summons.deliver` on the coordinator. */
  summon(summons: readonly Summon[]): Promise<readonly ClientId[]>;
  /** Calls `SessionServer.admits` on the coordinator. */
  hasSession(clientId: ClientId, isJoining: boolean): Promise<boolean>;
  /** Calls `Departures.giveUp` on the coordinator. */
  suspendSession(clientId: ClientId, why: string): Promise<unknown>;
  /** Calls `Suspensions.noteTaken` on the coordinator. */
  noteTaken(clientIds: readonly ClientId[], file: LockedFile): Promise<unknown>;
  /** Calls `Departures.fence` on the others. */
  fence(clientId: ClientId, why: string, isSuspended: boolean, wait: FenceWait): Promise<unknown>;
  /** Calls `Sharing.suspend` on the others. */
  suspended(clientId: ClientId, takenLocks: TakenLocks): Promise<unknown>;
  /** Calls `Departures.forget` on the others. */
  forget(clientId: ClientId): Promise<unknown>;
  read(wanted: Missing): Promise<RecordCopy>;
  /** What their shards use now. The free space of this node is up to date after that. */
  usages(): Promise<readonly Usage[]>;
}

/** Free space for user data. */
export interface Space {
  /** Before the reserve is touched. */
  readonly availableBytes: number;
  /** What statfs shows instead: it fits once it has its resting code. */
  readonly restingBytes?: number;
  readonly report: { readonly freeBytes: number };
  /** So little is left that only `refresh` tells how much. */
  readonly isVague: boolean;
  refresh(): Promise<void>;
  /** User data is being written. */
  spend(bytes: number): void;
  /** Null, or a delay for a write while the collector is behind, or the packer of the log. */
  pace?(bytes: number, isLogged: boolean): Promise<void> | null;
  /** Waits a moment for so much free space. False if it is not there, and will not come. */
  awaitSpace?(bytes: number): Promise<boolean>;
  /** True if so much fits into the part of the reserve that is lent. False after a moment. */
  awaitReserve?(bytes: number): Promise<boolean>;
  /** Reports that the drives have not taken a write, and resolves when it may try again. */
  afterRefusal?(reason: Error): Promise<void>;
  /** What one mount may send without an acknowledgement. Default: `availableBytes`. */
  readonly windowBytes?: number;
  /** Null, or what an acknowledgement has to wait for. It never rejects. */
  whenAcknowledgeable?(): Promise<void> | null;
}

export interface StoredSegment {
  readonly segment: NewSegment;
  /** For each piece, what its bytes became, in order. */
  readonly extents: readonly (readonly { readonly lengthBytes: number; readonly source: ExtentSource }[])[];
}

/** Writes segments to the drives. The log does not name them yet. */
export interface SegmentWriter {
  /** Bytes that fit into one segment. */
  readonly rawBytesMax: number;
  write(pieces: readonly SegmentPiece[]): Promise<StoredSegment>;
  /** Hears of a create when it arrives. Its writes can be stored before it is applied. */
  expectFile?(ino: InodeNumber, parent: InodeNumber): void;
}

/**
 * A segment that a mount has packed. It is stored and checked, and the log does not name it yet.
 */
export interface PushedSegment extends StoredSegment {
  /** The ranges of files that its chunk table names. */
  readonly origins: readonly { readonly ino: number; readonly offsetBytes: number; readonly lengthBytes: number }[];
  /** Frees its fragments. The log must never name it. */
  free(): void;
}

export interface AllottedSegment extends Allotment {
  /** Stores what the mount has pushed. Rejects with CORRUPT if that is not a right segment. */
  store(): Promise<PushedSegment>;
}

export interface MountSegments {
  /**
   * Throws if the mount should send its writes to this node. For more than `allottedBytesMax` the
   * allotment is open, and may take less than that.
   */
  allot(ino: InodeNumber, rawBytes: number, kin?: readonly InodeNumber[]): AllottedSegment;
}

export interface FileRange {
  readonly lengthBytes: number;
  readonly parts: readonly Uint8Array[];
  release(): void;
}

export interface FileReader {
  /** Bytes [offset, offset+length) of the file, up to its size. Default of `cut`: the live file. */
  read(ino: InodeNumber, offsetBytes: number, lengthBytes: number, cut?: number): Promise<FileRange>;
}

export type { PlanRequest };

export interface FilePlanner {
  /** Where the range is stored. The plan may end before the range does. */
  plan(request: PlanRequest, cut?: number): readonly PlanPiece[];
  /**
   * The plans of whole small files. A restricted mount gets only blocks of the file itself, and
   * only if `loadChecksums` has found theirs.
   */
  planFiles(inos: readonly InodeNumber[], isRestricted: boolean, cut?: number): readonly PlannedFile[];
  /** Null when there is nothing to wait for. The promise does not reject. */
  loadChecksums(inos: readonly InodeNumber[], cut?: number): Promise<unknown> | null;
}

/** Takes no lease, and may give up. `isPublic`: every user may list all directories above it. */
export type FindPath = (ino: InodeNumber) => Promise<{ readonly path: string; readonly isPublic: boolean } | null>;

/** The snapshots that show a directory, the oldest first. */
export type FindSnapshots = (directory: InodeNumber, tenant?: InodeNumber) => Promise<readonly SnapshotEntry[]>;

/** For a directory above that of the snapshot: its only name that the snapshot shows. */
export type FindStep = (cut: number, directory: InodeNumber) => Promise<Name | null>;

/** See `Remote.lookAtOrigin`. It answers within seconds. */
export type LookAtOrigin = (ino: InodeNumber, name: Name | null, isForWrite?: boolean) => Promise<number | null>;

/** The next page of the change feed. */
export type Watch = (query: WatchQuery) => Promise<FeedPage<WatchEvent>>;

/** The tenants by id, as this node knows them now. */
export type Tenants = () => ReadonlyMap<string, Tenant>;

/** The trash of all nodes. */
export interface TrashPort {
  answer(query: TrashQuery): Promise<TrashPage>;
  /** Whether the entry exists, and one of these users may restore it. */
  mayRestore(id: TrashId, ids: IdRange): Promise<boolean>;
}

/** By `barName`. */
export interface QuotaBars {
  /** The limit is reached. */
  readonly full: ReadonlySet<string>;
  /** Some mount has gone far beyond its credit. */
  readonly overdrawn: ReadonlySet<string>;
}

/** The calls are answered only on the coordinator. */
export interface QuotaPort {
  readonly bars: QuotaBars;
  /** Null on other nodes, and until there is a tree or a quota. */
  readonly news: QuotaNews | null;
  /** Null for an account without a quota. */
  credit(clientId: ClientId, wishes: readonly CreditWish[]): Promise<(CreditAnswer | null)[]>;
  /** Leaves out the accounts without a quota. */
  report(accounts: readonly Account[]): Promise<QuotaReport[]>;
  /** Of a tree with its nested trees, also without a quota. */
  usageOf(tree: InodeNumber): Promise<Amount>;
  /** One of the accounts that has no room for so many bytes, or null. Any node can ask. */
  tooFullFor(accounts: readonly Account[], bytes: number): Promise<Account | null>;
}

interface Durations {
  observeMs(milliseconds: number): void;
}

export interface SessionFigures {
  bytesRead: number;
  bytesWritten: number;
  /** From a read request to its reply. */
  readonly read: Durations;
  /** From the arrival of a command to its durability. */
  readonly commit: Durations;
  /** `shard`: the one that it is for, if it names one. */
  countOperation(kind: string, shard?: number): void;
}

/**
 * Hears of each command of a client that has taken effect, with the index of its entry in the log.
 */
export type OnApplied = (command: ClientCommand, entryIndex: number, clientId: ClientId) => void;
