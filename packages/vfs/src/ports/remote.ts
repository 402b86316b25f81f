/**
 * The port through which the vfs reaches its server: one ordered session. @cfs/session implements
 * it on an rpc connection, and its `sessionSuite` tests what stands here.
 *
 * Invariant: a request sees every command that was submitted before it. It may see later ones too,
 * and their progress may come before its answer. While the server is away, calls wait; what was
 * submitted and is not yet durable is sent again after a reconnect, and takes effect once.
 */
import type {
  FileLock,
  GrantedLease,
  InodeNumber,
  LeaseKey,
  Lease,
  LoadReport,
  Name,
  Recall,
  RecordLease,
  ReleaseDetails,
  WantedLease,
} from "@cfs/core";
import type { ClientCommand, Inode, Moment, NamedDirent, Placement, RangeAnswer, RangeRequest } from "@cfs/namespace";
import type { Basis } from "./basis.ts";
import type { FilePlan, FilePlans } from "./file-plan.ts";
import type { QuotaRemote } from "./quota-remote.ts";
import type { Awaitable, FileSystemStatistics, ReadResult, VfsWait } from "./vfs.ts";

export interface ListedEntry extends NamedDirent {
  /** Null where this mount got no lease on it: whoever wants it asks for it by itself. */
  readonly inode: Inode | null;
}

export interface SortedQuery {
  /** Bytes. The page begins with the first entry whose sort key is this or a later one. */
  readonly from: string;
  /** 1 to 1,024. */
  readonly limit: number;
  /** The extended attribute that comes along. Not one of the namespace `user`. */
  readonly xattrName: string;
}

export interface FetchedSortedEntry extends Pick<NamedDirent, "name" | "kind"> {
  /** Null where another client may be changing it. Then `xattr` says nothing. */
  readonly inode: Inode | null;
  readonly xattr: Uint8Array | null;
}

export interface FetchedSortedPage {
  readonly entries: readonly FetchedSortedEntry[];
  readonly isEnd: boolean;
}

/** What a mount with a rate limit should have under way at most. 0 sets no bound. */
export interface Backlog {
  readonly bytes: number;
  readonly operations: number;
}

/** A command that waits in the mount for a dark shard. It needs no other shard. */
export interface ParkedChange {
  readonly seq: number;
  /** The file or directory that it changes. */
  readonly ino: InodeNumber;
  /** It may rename a directory. */
  readonly movesPaths: boolean;
}

export interface Progress {
  /** All other commands up to `passedSeq` are durable. */
  readonly parked?: { readonly passedSeq: number; readonly changes: readonly ParkedChange[] } | undefined;
  /** Everything up to here is on stable storage as the contract says. */
  readonly durableSeq: number;
  /**
   * How many more payload bytes the server can take before its reserve; the client subtracts what
   * is not yet durable.
   */
  readonly availableBytes: number;
}

/**
 * A command that the server could not carry out though the client's copy said yes: no space, or a
 * failed drive set.
 */
export interface Rejection {
  readonly seq: number;
  readonly errno: number;
  readonly message: string;
  /** The inode whose cached knowledge is void, 0 when not one. */
  readonly ino: InodeNumber | 0;
}

/** What a mount has when it comes back to a server that was started anew. */
export interface Claim {
  readonly leases: readonly Lease[];
  readonly openFiles: readonly InodeNumber[];
}

/** A command that a suspended session has left unapplied. Nobody sends it under its old number. */
export interface LateChange {
  readonly command: ClientCommand;
  /** Null if an older release has made the command. */
  readonly basis: Basis | null;
  readonly payload: readonly Uint8Array[];
  /** Frees the payload. */
  readonly release: () => void;
  /**
   * Takes it off the list. To be called in the step that submits its replacement. `isPayloadTaken`:
   * that command has got `release`.
   */
  done(isPayloadTaken: boolean): void;
}

/** A change that a mount has confirmed, and that no server will apply. */
export type RefusedChange = Pick<LateChange, "command" | "basis" | "payload">;

export interface LateList {
  /**
   * In their order. Another suspension can add some at the front, and a lost session empties it.
   */
  readonly changes: Iterable<LateChange> & { readonly first: LateChange | undefined };
  /** The list is empty. Until this call, progress stays below the first late change. */
  finish(): void;
}

export interface RemoteListener {
  /** This mount has these leases from now on. `isFresh`: nobody has used them before. */
  onLeases(leases: readonly GrantedLease[], isFresh: boolean): void;
  /** A server has answered a claim. Its answers to earlier requests may have void leases. */
  onClaimed?(): void;
  /** Another mount wants what the lease covers, or a part of it. */
  onRecall(recall: Recall): void;
  /** The connection was gone for so long that others may have the slots now. */
  onLeasesExpired(): void;
  /** Nobody serves some shards now. No lease on them may be used any more. */
  onDark?(): void;
  /** The server keeps these files without links for this mount, until it hears `closed`. */
  onOrphans?(inos: readonly InodeNumber[]): void;
  /** Since when programs have this file of an origin open to write. Null if none has. */
  writingSinceMs?(ino: InodeNumber): number | null;
  /** The server has given all leases to others. With `hasLate`, `onResumed` follows. */
  onSuspended?(hasLate: boolean): void;
  /** The session goes on. It may come again before the list is finished. */
  onResumed?(late: LateList): void;
  /**
   * Another mount has had a lock on the file that excludes those of this one, which may have
   * released them since.
   */
  onLockTaken?(file: Pick<FileLock, "ino" | "kind">, wasHeld: boolean): void;
  /** `within`: only these leases get new numbers, and are named. */
  claim(within?: (key: number) => boolean): Claim;
  /** What programs have done since the last call. */
  takeLoad?(): LoadReport;
  onProgress(progress: Progress): void;
  onRejected(rejection: Rejection): void;
  /**
   * The session is lost (fenced or forgotten by the server): everything cached and unacknowledged
   * is void.
   */
  onSessionLost(message: string): void;
}

/** A write that was submitted and not sent yet. It is the last command. */
export interface OpenWrite {
  /** Whether so many bytes, written at this time, can be appended. */
  takes(lengthBytes: number, time: Moment): boolean;
  /** Copies `data` behind the payload. The command gets the time. */
  append(data: Uint8Array, time: Moment): void;
}

/** The same for an unlink. */
export interface OpenUnlink {
  /** The file that has lost the name. */
  readonly ino: InodeNumber;
  /** The command reaps that file too. */
  reap(): void;
}

/** False: a command needs one shard. A list: it depends on these only. True: it may on any. */
export type Crossed = boolean | readonly number[];

export interface Remote extends Partial<QuotaRemote> {
  readonly backlog?: Backlog | null;
  /** For so long the leases still count. */
  readonly leaseLeftMs?: number;
  /** The vfs that listens; set before the first call. */
  listener: RemoteListener | null;
  /** How the file system is divided; fixed when it was made. */
  readonly placement: Placement;
  /** New files of the root directory are better off in `rootFilesSlot`. */
  readonly placesRootFiles?: boolean;
  /** All servers know the leases and messages for mounts that work together. */
  readonly sharesWork?: boolean;
  /** The servers prepare transactions ahead, and take commands with `via`. */
  readonly hasChains?: boolean;
  /** A fetch of records may ask for `plans`. */
  readonly carriesPlans?: boolean;
  /** The shards that nobody serves now. Requests for their inodes and slots wait. */
  readonly dark?: { readonly isEmpty: boolean; has(place: number): boolean };
  /** The directory of a tenant. The server shows it nothing above that. */
  readonly top?: { readonly root: InodeNumber } | undefined;
  /**
   * Takes a command with the next sequence number (1, 2, 3 …) and, for a write, its bytes. The
   * views are given, and `release` hands them back.
   * `buffer` begins with the payload of a write and is longer, so the write may become `openWrite`.
   * The command takes effect only when all up to `afterSeq` are durable or parked.
   */
  submit(
    seq: number,
    command: ClientCommand,
    payload: readonly Uint8Array[],
    release: (() => void) | null,
    crossing?: Crossed,
    buffer?: Uint8Array,
    basis?: Basis,
    afterSeq?: number,
  ): void;
  /** For a report; null if the server does not find it, or keeps it secret. */
  fetchPath?(ino: InodeNumber): Promise<string | null>;
  /** Has the server note that a late change was not applied as it was made. */
  reportConflict?(path: string, result: string): void;
  /** Copies a late change that has found no place. A session of its own saves its data. */
  setAside?(change: RefusedChange, reason: string): void;
  /** Null while no write is open. A remote that never keeps one open leaves it out. */
  readonly openWrite?: OpenWrite | null;
  readonly openUnlink?: OpenUnlink | null;
  /**
   * Somebody waits for durability: what was submitted goes out now. Without it a small command may
   * wait a few milliseconds for company.
   */
  hurry(): void;
  /** One after the other. Resolves when this mount has all, which the listener hears before. */
  takeLeases(leases: readonly WantedLease[]): Promise<void>;
  askRange?(request: RangeRequest): Promise<RangeAnswer>;
  /** Leases on inodes that this mount is making. */
  keepLeases(leases: readonly GrantedLease[]): void;
  /**
   * Gives a lease back, but for what its mode says: behind everything submitted, unless the details
   * say otherwise. The files are open here, and no lease covers them any more.
   */
  releaseLease(lease: GrantedLease, openFiles: readonly InodeNumber[], details?: ReleaseDetails): void;
  /** A release of the key or its slot waits behind commands. A request must not pass it. */
  isReleasing?(key: LeaseKey): boolean;
  /** The last handle of a file that was named in a release is closed. */
  closed(ino: InodeNumber): void;
  /**
   * Resolves when the lock is held; fails with AGAIN where `waits` is false, with DEADLOCK, or with
   * INTERRUPTED.
   */
  lock(lock: FileLock, waits: boolean, wait?: VfsWait): Promise<void>;
  unlock(lock: FileLock): Promise<void>;
  /** The lock that stands in the way, or null. */
  testLock(lock: FileLock): Promise<FileLock | null>;

  /**
   * Inode counts [begin, end) for new files of a shard, one grant at a time; waits for the server
   * when it has none left.
   */
  takeGrant(shard: number): Promise<{ readonly begin: number; readonly end: number }>;

  /** Default of `lease`: to read. For `mayShare` see `WantedLease`. */
  fetchInode(ino: InodeNumber, withInline: boolean, lease?: RecordLease, mayShare?: boolean, plans?: FilePlans): Promise<Inode | null>;
  /** A name of a shared directory, with its lease. Only with `sharesWork`. */
  fetchName?(parent: InodeNumber, name: Name, wish: NameWish, plans?: FilePlans): Promise<FetchedName>;
  /** Null: no such name. The child comes without its inline data unless asked for. */
  fetchDirent(
    parent: InodeNumber,
    name: Name,
    withInline: boolean,
    lease?: RecordLease,
    plans?: FilePlans,
  ): Promise<{ readonly dirent: NamedDirent; readonly inode: Inode | null } | null>;
  /**
   * Entries after `cookie` in cookie order (see namespace/cookie.ts), about `limit` of them,
   * entries of one cookie never split.
   */
  fetchDirectory(
    parent: InodeNumber,
    cookie: number,
    limit: number,
    withInline: boolean,
    lease?: RecordLease,
    plans?: FilePlans,
  ): Promise<{ readonly entries: readonly ListedEntry[]; readonly isEnd: boolean }>;
  /** Entries in the order of paths: by bytes, with "/" behind a directory. */
  fetchSorted(parent: InodeNumber, query: SortedQuery): Promise<FetchedSortedPage>;
  /**
   * Has a directory of an origin listed, or that of a file, or only the one name. The result says
   * for how many ms that counts. Null: ask again. With `isForWrite` a backed file becomes local.
   */
  lookAtOrigin?(ino: InodeNumber, name: Name | null, isForWrite?: boolean): Promise<number | null>;
  fetchXattr(ino: InodeNumber, name: string): Promise<Uint8Array | null>;
  read(ino: InodeNumber, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Promise<ReadResult>;
  /** SEEK_DATA 3, SEEK_HOLE 4. */
  seek(ino: InodeNumber, offsetBytes: number, whence: number): Promise<number>;
  /**
   * How many bytes of the range fallocate has set aside: they can be written when no space is left
   * otherwise.
   */
  promisedBytes(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<number>;
  statistics(): Promise<FileSystemStatistics>;
  /** Waits a moment for so much free space. False if it is not there, and will not come. */
  awaitSpace?(needBytes: number): Promise<boolean>;
}

/**
 * A file as the vfs knows it. Its content is the same as long as this is the same object and has
 * the same `seq`.
 */
export interface FileVersion {
  readonly ino: InodeNumber;
  readonly seq: number;
  /** Only for a file in a snapshot. */
  readonly cut?: number;
  readonly inode?: { readonly sizeBytes: number } | null;
  /** Of the present content, if the record has come with one. */
  readonly plan?: FilePlan | null;
}

/** Gives what `Remote.read` gives, and may remember where the data of a version is stored. */
export interface DataReader {
  /** `handle` tells readers apart. */
  read(version: FileVersion, offsetBytes: number, lengthBytes: number, wait?: VfsWait, handle?: number): Awaitable<ReadResult>;
}

export interface NameWish {
  readonly withInline: boolean;
  readonly lease: RecordLease;
  /** The mount is changing the directory. It may write the name if nobody else has it. */
  readonly isWriter: boolean;
}

export interface FetchedName {
  /** The answer is true while the mount has this lease on the name. */
  readonly leaseNumber: number;
  readonly found: { readonly dirent: NamedDirent; readonly inode: Inode | null } | null;
}
