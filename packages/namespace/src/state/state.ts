/**
 * What `applyCommand` reads and changes: typed records, point access only.
 *
 * Two implementations: KvState (the server: decoded records over an OrderedKv, encodes what changed
 * when it is flushed) and the client's partial copy (vfs), which throws NotCached for what it has
 * not fetched. A getter that returns null means: known not to exist.
 * Invariant: applyCommand reads everything that it may need before its first change, so NotCached
 * never leaves half a change.
 */
import type { ClientId, InodeNumber, Name, SegmentId } from "@cfs/core";
import type { ShardScrub } from "../content/scrub-progress.ts";
import type { DedupeState } from "../dedupe/dedupe-state.ts";
import type { DerivedState } from "../derived/derived-state.ts";
import type { FeedState } from "../feed/feed-state.ts";
import type { DamageState } from "../damage/damage-state.ts";
import type { FigureState } from "../figures/figure-state.ts";
import type { MoveLog } from "../figures/move-log.ts";
import type { CacheCounters } from "../keep/cache-changes.ts";
import type { KeepState } from "../keep/keep-state.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { OriginState } from "../origins/origin-state.ts";
import type { QuotaState } from "../quotas/quota-state.ts";
import type { LoggedParcels } from "../references/logged-parcels.ts";
import type { ReferenceState } from "../references/reference-state.ts";
import type { RestState } from "../rests/rest-state.ts";
import type { FrozenState } from "../screening/frozen-state.ts";
import type { LedgerState } from "../snapshots/ledger-state.ts";
import type { Versions } from "../snapshots/versions.ts";
import type { ReadableState } from "../snapshots/view.ts";
import type { Topology } from "../spreads/spreads.ts";
import type { TierTasks } from "../tier/tier-tasks.ts";
import type { RecordCopy } from "../transaction/record-copy.ts";
import type { TransactionBook } from "../transaction/transactions.ts";
import type { TrashState } from "../trash/trash-state.ts";
import type { TreeState } from "../trees/tree-state.ts";
import type { TrustBook } from "../trust/trust-records.ts";
import type { Comparison } from "./comparison.ts";
import type { Dirent, Inode, LogRunUse, Region, Segment, Session, Superblock, Usage } from "./records.ts";

export type Missing =
  | { readonly kind: "inode"; readonly ino: InodeNumber; readonly withInline: boolean }
  | { readonly kind: "dirent"; readonly parent: InodeNumber; readonly name: Name }
  | { readonly kind: "xattr"; readonly ino: InodeNumber; readonly name: string };

/**
 * Thrown by a state that does not have the record, because it is partial or the record is in
 * another shard: fetch `missing` and run the command again. Not an error of the file system, so not
 * a CfsError.
 */
export class NotCached extends Error {
  override readonly name: string = "NotCached";
  readonly missing: Missing;

  constructor(missing: Missing) {
    // Each command across shards throws some, and nobody reads their costly stacks.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super("not cached");
    Error.stackTraceLimit = stackTraceLimit;
    this.missing = missing;
  }
}

export interface State {
  inode(ino: InodeNumber): Inode | null;
  /**
   * The directory that holds `directory`, which may be of another shard; 0 when it does not exist.
   * Who asks relies on nothing else of it.
   */
  parentOf(directory: InodeNumber): InodeNumber | 0;
  /** The inode's inline data, loaded; null when it has none. */
  inline(inode: Inode): Uint8Array | null;
  addInode(inode: Inode): void;
  /** Announces that fields of a record got from `inode()` change now. */
  changeInode(inode: Inode): void;
  removeInode(inode: Inode): void;

  dirent(parent: InodeNumber, name: Name): Dirent | null;
  /** Sets or, with null, removes. */
  setDirent(parent: InodeNumber, name: Name, dirent: Dirent | null): void;

  xattr(ino: InodeNumber, name: string): Uint8Array | null;
  setXattr(ino: InodeNumber, name: string, value: Uint8Array | null): void;

  /** An inode without links that is still open: by which session. Null takes it off the list. */
  setOrphan(ino: InodeNumber, owner: ClientId | null): void;

  /** Null on a partial state. */
  readonly content: ContentState | null;
  /**
   * `content`, where it has what belongs to the inode: null on a partial state, and for copies of
   * records of other shards.
   */
  contentOf(ino: InodeNumber): ContentState | null;
}

/** Asks for the regions in [begin, end) that exist. */
export interface RegionSearch {
  readonly begin: number;
  readonly end: number;
  /** The search ends when it has found so many. */
  readonly countMax: number;
  /** The search begins at the end, and returns the highest number first. */
  readonly isBackward: boolean;
}

/** The regions of the live state, or of a view. */
export type RegionReader = Pick<ContentState, "region" | "findRegions">;

/**
 * What only the server has: where bytes are, who may write, and the sums. Every getter's record is
 * changed only after its change call.
 */
export interface ContentState {
  readonly versions: Versions;
  readonly keep: KeepState;
  readonly origins: OriginState;
  readonly trash: TrashState;
  readonly trees: TreeState;
  readonly dedupe: DedupeState;
  readonly derived: DerivedState;
  readonly references: ReferenceState;
  readonly frozen: FrozenState;
  readonly quotas: QuotaState;
  readonly feed: FeedState;
  readonly rests: RestState;
  readonly figures: FigureState;
  readonly storedDamage: DamageState;
  readonly moves: MoveLog;
  readonly cacheCounters: CacheCounters;
  readonly ledger: LedgerState;
  readonly loggedParcels: LoggedParcels;
  readonly tierTasks: TierTasks;
  /** The session that has an inode without links open. */
  orphan(ino: InodeNumber): ClientId | null;
  /** The state at a kept cut, or the live one. Throws STALE_HANDLE for any other number. */
  at(cut: number): ReadableState;
  /** As `State.changeInode`, for a field that no view shows. */
  changeHint(inode: Inode): void;
  /**
   * Sets or, with null, removes the inline data. It is a record of its own, so that attributes stay
   * small.
   */
  setInline(ino: InodeNumber, bytes: Uint8Array | null): void;
  region(ino: InodeNumber, index: number): Region | null;
  /** Sets or, with null, removes; the list of regions follows. */
  setRegion(ino: InodeNumber, index: number, region: Region | null): void;
  /** Returns a copy, so the caller may change regions while it goes over their numbers. */
  findRegions(ino: InodeNumber, search: RegionSearch): number[];
  /** A repair notes in the list whether the region exists. setRegion does so by itself. */
  noteRegion(ino: InodeNumber, index: number, isThere: boolean): void;
  /** The content of `ino` has lost its inode: it stays until DropContent has emptied it. */
  setZombie(ino: InodeNumber, isZombie: boolean): void;
  isZombie(ino: InodeNumber): boolean;

  /** Inode counts that were granted just now: nothing has them yet. */
  granted(begin: number, end: number): void;
  /**
   * True when `ino` is surely in no use, without a look at the store; it counts as taken from then
   * on.
   */
  takeFresh(ino: InodeNumber): boolean;

  /** A truncate to this size goes on in steps: it is ended whatever happens. */
  truncation(ino: InodeNumber): number | null;
  setTruncation(ino: InodeNumber, sizeBytes: number | null): void;

  segment(id: SegmentId): Segment | null;
  setSegment(id: SegmentId, segment: Segment | null): void;
  /** Lists or unlists a segment as dead or thin, until the derived keys do so. */
  setCandidate(id: SegmentId, isCandidate: boolean): void;
  /** For an entry that is left from before that. */
  dropCandidate(id: SegmentId): void;
  topology(): Topology | null;
  setTopology(topology: Topology): void;
  setScrub(scrub: ShardScrub | null): void;
  setComparison(comparison: Comparison): void;
  logRun(run: number): LogRunUse | null;
  setLogRun(run: number, use: LogRunUse | null): void;

  session(clientId: ClientId): Session | null;
  setSession(clientId: ClientId, session: Session | null): void;
  superblock(): Superblock | null;
  setSuperblock(superblock: Superblock): void;
  setSalt(salt: string): void;
  usage(): Usage;
  setUsage(usage: Usage): void;
  transactions(): TransactionBook;
  setTransactions(book: TransactionBook): void;
  trust(): TrustBook;
  setTrust(book: TrustBook): void;
  setAuditLine(node: string, seq: number, line: string | null): void;
  /** Sets or removes a record that only the tier reads: its settings, or a restored payload. */
  setTierRecord(key: KvKey, value: Uint8Array | null): void;
  /** A record was found to contradict another. For people. The leader stores it later. */
  noteDamage(what: string): void;
}

/** What is known beside the command when it is applied. */
export interface ApplyContext {
  /** Who sent it; null for commands of the server itself. */
  readonly clientId: ClientId | null;
  /**
   * The index of the log entry that has the payload of a `write` with source "payload" beside it;
   * null without one, and on a client.
   */
  readonly payloadIndex: number | null;
  /** Where the bytes of the write begin in that payload. Default 0. */
  readonly payloadOffsetBytes?: number;
  /** Of the log entry; only a decision about a transaction looks at it. */
  readonly term?: number;
  /** The number of a new inode was found to be free when the transaction was prepared. */
  readonly areNumbersJudged?: true;
  /** A transaction is that of a client, also where its session has ended. */
  readonly isOfClient?: boolean;
}

/** 0 or the positive errno with which the command failed; a failed command changed nothing. */
export interface Outcome {
  readonly errno: number;
  /** The inode counts that `grantInodes` or `lendInodes` gave. */
  readonly granted?: { readonly begin: number; readonly end: number };
  /**
   * The command was not carried out, and its number not used. `elsewhere`: it needs records of
   * other shards. `locked`: a transaction has what it needs. `changed`: what a transaction relies
   * on is no longer true.
   */
  readonly postponed?: "elsewhere" | "locked" | "changed";
  /**
   * Of `prepare` and `decide`: the records of this shard that the transaction changes, as it leaves
   * them.
   */
  readonly changes?: readonly RecordCopy[];
  /** Of a group: one for each member that has used its number. */
  readonly errnos?: readonly number[];
  /** The rest of a group can never be applied, and so neither can the commands behind it. */
  readonly isBrokenOff?: true;
}
