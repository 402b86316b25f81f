/**
 * The interface of one mounted file system: POSIX semantics by inode number, as the front ends (FUSE, later NFS and S3) call it.
 *
 * Every call answers at once when it can and by a promise when it must wait; failures are CfsErrors (thrown or rejected).
 * The front end hands out references with every Entry: each counts one lookup, given back by `forget` (fuse protocol, FUSE_FORGET).
 * Names are byte strings (core Name); times are seconds and nanoseconds since 1970, seconds may be negative.
 */
import type { CfsError, FileLock, InodeNumber, Name } from "@cfs/core";
import type { Account, ClientCommand, FileKind } from "@cfs/namespace";
import type { Finding } from "./finding.ts";

export type Awaitable<T> = T | Promise<T>;

/** Who asks. `groups` null means: a kernel with default_permissions has judged already, and nothing is refused here. */
export interface Caller {
  readonly uid: number;
  readonly gid: number;
  readonly pid: number;
  readonly groups: readonly number[] | null;
  /** For a lookup: the inode stays for some seconds, also if another mount deletes it. */
  readonly keepsFound?: boolean;
}

export interface Time {
  /** Seconds since 1970, a safe integer, negative before. */
  readonly sec: number;
  /** 0 to 999,999,999. */
  readonly nsec: number;
}

export type { FileKind };

export interface Attributes {
  /** Negative for a file in a snapshot. */
  readonly ino: InodeNumber;
  /** What programs see as st_ino, where that is not `shownInode(ino)`. */
  readonly shownIno?: bigint;
  readonly generation: number;
  readonly kind: FileKind;
  /** Permission, set-id and sticky bits: 0 to 0o7777. */
  readonly mode: number;
  /** A sum of the namespace's `inodeFlag`: immutable 1, append-only 2, no dump 4, no access times 8. */
  readonly flags: number;
  readonly nlink: number;
  readonly uid: number;
  readonly gid: number;
  /** Linux device number as in stat(2), 0 for what is not a device. */
  readonly rdev: number;
  readonly sizeBytes: number;
  /** Bytes that hold data (st_blocks x 512); holes do not count. */
  readonly allocatedBytes: number;
  readonly atime: Time;
  readonly mtime: Time;
  readonly ctime: Time;
  readonly birth: Time;
  /** It shows a part of a bucket. */
  readonly hasOrigin?: true;
}

/** How long the kernel may keep what it was told, as the lease on it allows. Milliseconds; 0 means ask again each time. */
export interface Validity {
  readonly attributesMs: number;
  readonly entryMs: number;
}

export interface Entry {
  readonly attributes: Attributes;
  readonly validity: Validity;
  /** The times and counts may be old, because several mounts share the directory. */
  readonly lags?: true;
}

/** Fields left out do not change. "now" takes the clock of the client. */
export interface AttributeChange {
  readonly mode?: number;
  readonly uid?: number;
  readonly gid?: number;
  readonly sizeBytes?: number;
  /** The open file of an ftruncate(2). */
  readonly handle?: number;
  readonly atime?: Time | "now";
  readonly mtime?: Time | "now";
  /** Only from a kernel with writeback cache, which owns the times of files it writes. */
  readonly ctime?: Time;
  /** Clear set-user-id and set-group-id (FATTR_KILL_SUIDGID). */
  readonly killSetId?: boolean;
  /** The same fails with NOT_PERMITTED for a file with such bits that the caller does not own. */
  readonly mustOwnSetId?: boolean;
  /** A new owner does not clear them; or only where the file has no name. */
  readonly keepSetId?: "always" | "without a name";
  /** The times are of changes that were made before: a kernel's write-back cache brings them. */
  readonly isFromCache?: boolean;
}

/**
 * The caller is about to free a file, and uses its space first. So these quotas do not limit the
 * call. The servers still stop a quota that is far above its limit.
 */
export interface QuotaAdvance {
  readonly accounts: readonly Account[];
}

export interface NewNode {
  readonly kind: FileKind;
  /** Permission bits before umask and default ACL. */
  readonly mode: number;
  /** 0 to 0o777; ignored when the parent has a default ACL. */
  readonly umask: number;
  readonly rdev: number;
  /** Only for a symlink: 1 to 4095 bytes without NUL. */
  readonly target: Uint8Array | null;
  /** Makes it in the shard of this inode, so that the two, or files below them, can share data. */
  readonly beside?: InodeNumber;
  readonly advance?: QuotaAdvance | undefined;
}

/** Bytes of a file as a kept cut has it. */
export interface ViewedRange {
  readonly cut: number;
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  /** Of the whole file, if that is known. A quota does not count the holes of the range. */
  readonly allocatedBytes?: number;
}

export interface OpenFile {
  /** A handle of this session: 1 to 2^53-1, never used again. */
  readonly handle: number;
  /** The kernel may keep pages from before (FOPEN_KEEP_CACHE). */
  readonly keepCache: boolean;
  /** Bypass the page cache (FOPEN_DIRECT_IO). */
  readonly direct: boolean;
  /** The same, because each write must come here as it was made. */
  readonly mustSeeWrites?: boolean;
  /** Closing any descriptor of it must come here: it ends locks of the process (fcntl(2)). */
  readonly mustSeeClose?: boolean;
  /** The kernel maps this registered file instead, and also reads it unless `direct` is set. */
  readonly backingId?: number;
}

export interface DirectoryEntry {
  readonly name: Name;
  readonly ino: InodeNumber;
  /** As in `Attributes`. */
  readonly shownIno?: bigint;
  readonly kind: FileKind;
  /** Where to go on after this entry: 1 to 2^53-1, stable for the life of the entry, also across restarts. */
  readonly cookie: number;
  /**
   * Null in a plain listing, for "." and "..", and when the attributes that the server has sent may
   * be out of date. The caller then looks the name up if it needs them.
   */
  readonly entry: Entry | null;
}

/** The bytes read, in order, possibly fewer than asked at the end of the file. Give them back with `release` after use. */
export interface ReadResult {
  readonly lengthBytes: number;
  readonly parts: readonly Uint8Array[];
  release(): void;
}

export interface FileSystemStatistics {
  readonly blockSizeBytes: number;
  readonly blocks: number;
  readonly blocksFree: number;
  readonly blocksAvailable: number;
  readonly files: number;
  readonly filesFree: number;
  readonly nameBytesMax: number;
}

/**
 * What the kernel must forget, as `Vfs` tells its front end: attributes and all pages of an inode, its attributes alone, a range of its pages
 * (dirty ones are written back first; a length of 0 means to the end), one name, or all names.
 */
export type Invalidation =
  | { readonly kind: "inode"; readonly ino: InodeNumber }
  | { readonly kind: "attributes"; readonly ino: InodeNumber }
  | {
      readonly kind: "pages";
      readonly ino: InodeNumber;
      readonly offsetBytes: number;
      readonly lengthBytes: number;
      /** It waits for no other invalidation. "unlessLocked" also ends at a page that is locked. */
      readonly lane?: "apart" | "unlessLocked";
    }
  /** That the file is shorter than this. `isOfAppend`: an append waits for it, and has no wrong page left. */
  | { readonly kind: "size"; readonly ino: InodeNumber; readonly sizeBytes: number; readonly isOfAppend?: true }
  | { readonly kind: "entry"; readonly parent: InodeNumber; readonly name: Name }
  /** The names that lead to the inode, and the missing names in it. No other name has changed. */
  | { readonly kind: "namesOf"; readonly ino: InodeNumber }
  /** The names of the inode that no program uses, so that the kernel can forget it. */
  | { readonly kind: "unused"; readonly ino: InodeNumber }
  | { readonly kind: "names" };

export interface WriteOptions {
  /** The kernel asks to clear set-id bits. */
  readonly killSetId: boolean;
  /** From the kernel's page cache, some time after the write(2). */
  readonly fromPageCache: boolean;
  /** The kernel keeps the bytes in its page cache too. */
  readonly fillsPages?: boolean;
  /** The front end has dropped a page, and a read may have brought its old bytes back. */
  readonly mayLackBytes?: boolean;
  /** The caller asks for the attributes next. That would end a range lease, and wait for a commit. */
  readonly needsLease?: boolean;
  /** Whether the bytes go to the end of the file, and not to the offset. Default: as the file was opened. */
  readonly appends?: boolean;
  /** Asks the system call whether it appends. It is costly, and valid until `write` returns. */
  readonly callAppends?: () => Awaitable<boolean>;
  /** If this is an append, the next write of the handle may be a part of the same call. */
  readonly mayContinue?: boolean;
  /** Who writes, where `killSetId` asks for its groups; default: who opened the file. */
  readonly caller?: Caller;
}

/** Whether the caller still waits. Not an AbortSignal: one for each read costs more than much of the read. */
export interface VfsWait {
  /** The caller was interrupted (FUSE_INTERRUPT): the call fails with INTERRUPTED. */
  readonly isInterrupted: boolean;
  /** Called once when that happens later; set by whoever waits, at most one. */
  onInterrupt: (() => void) | null;
  /** Of a read: its bytes go to a program, and into no cache. So it can do without a lease. */
  readonly isDirect?: boolean;
}

/** A lock on the file of a handle. */
export type LockRange = Omit<FileLock, "ino">;

/**
 * What a lookup is for, if its caller needs no exact attributes of a directory. `rights`: the times
 * and counts may lag, so that the writers of a shared directory can go on. `path`: also, a directory
 * in a dark shard gets attributes that are valid for no time, and the next call on it waits instead.
 * A kernel holds the lock of the parent until the answer.
 */
export type LookupUse = "rights" | "path";

export interface Vfs {
  lookup(parent: InodeNumber, name: Name, caller: Caller, use?: LookupUse): Awaitable<Entry>;
  /** Gives back `count` lookups of an inode. Never fails. */
  forget(ino: InodeNumber, count: number): void;
  /**
   * How many lookups of the inode were not given back. A Vfs that invalidates names must have this
   * method: the front end remembers the names in its kernel only then.
   */
  lookupCount?(ino: InodeNumber): number;
  /**
   * With `isExact` false, `allocatedBytes` may be an estimate, which needs no request. If
   * `isForRights` returns true, the caller only checks permissions, and the times and counts of a
   * directory may lag. It is called only where that could save a wait.
   */
  getAttributes(ino: InodeNumber, isExact?: boolean, isForRights?: () => boolean): Awaitable<Entry>;
  setAttributes(ino: InodeNumber, change: AttributeChange, caller: Caller): Awaitable<Entry>;
  /** Replaces the inode flags; `groups` null means that a kernel has judged who may. */
  setFlags(ino: InodeNumber, flags: number, caller: Caller): Awaitable<void>;
  readSymlink(ino: InodeNumber): Awaitable<Uint8Array>;
  makeNode(parent: InodeNumber, name: Name, node: NewNode, caller: Caller): Awaitable<Entry>;
  link(ino: InodeNumber, parent: InodeNumber, name: Name, caller: Caller): Awaitable<Entry>;
  unlink(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void>;
  removeDirectory(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void>;
  /** `flags`: renameat2(2) RENAME_NOREPLACE 1, RENAME_EXCHANGE 2, RENAME_WHITEOUT 4; others are INVALID. */
  rename(parent: InodeNumber, name: Name, newParent: InodeNumber, newName: Name, flags: number, caller: Caller): Awaitable<void>;

  /** `flags`: open(2) flags as the kernel passes them (O_TRUNC included when it was negotiated as atomic). */
  open(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile>;
  create(parent: InodeNumber, name: Name, node: NewNode, flags: number, caller: Caller): Awaitable<{ entry: Entry; file: OpenFile }>;
  /** O_TMPFILE: an open file without a name. */
  createUnnamed(parent: InodeNumber, node: NewNode, flags: number, caller: Caller): Awaitable<{ entry: Entry; file: OpenFile }>;
  /** `caller`: who reads, for the report of the load. Default: who opened the file. */
  read(handle: number, offsetBytes: number, lengthBytes: number, wait?: VfsWait, caller?: Caller): Awaitable<ReadResult>;
  /** `data` is borrowed until the call returns (not until its promise settles). */
  write(handle: number, offsetBytes: number, data: Uint8Array, options: WriteOptions): Awaitable<number>;
  /** At close(2) of one descriptor: ends the fcntl(2) locks of `lockOwner` on the file, and reports errors of earlier writes, once. */
  flush(handle: number, lockOwner: string): Awaitable<void>;
  /** Returns when everything written to the file so far is on stable storage as the contract's level says. */
  sync(handle: number, dataOnly: boolean): Awaitable<void>;
  /** The last descriptor is closed: the locks that were set through it end. */
  release(handle: number): Awaitable<void>;
  /** fcntl(2) F_SETLK and F_SETLKW, flock(2). With `waits` it fails with DEADLOCK or INTERRUPTED, without it with AGAIN. */
  lock(handle: number, lock: LockRange, waits: boolean, wait?: VfsWait): Awaitable<void>;
  unlock(handle: number, lock: LockRange): Awaitable<void>;
  /** F_GETLK: a lock that stands in the way, or null. Its pid is 0 where the process runs elsewhere. */
  testLock(handle: number, lock: LockRange): Awaitable<LockRange | null>;
  /**
   * fallocate(2) mode bits KEEP_SIZE 1, PUNCH_HOLE 2, ZERO_RANGE 16; others are NOT_SUPPORTED. `caller`, here and for copyRange: who does it, who may be
   * another one than the one who opened the file; set-id bits go unless it is root.
   */
  allocate(handle: number, mode: number, offsetBytes: number, lengthBytes: number, caller: Caller): Awaitable<void>;
  /** Somebody has it open for writing: only then a kernel with a write-back cache may hold bytes that were not written yet. */
  isOpenForWriting(ino: InodeNumber): boolean;
  /** A Vfs whose files other mounts can extend must have this method. */
  isOpen?(ino: InodeNumber): boolean;
  /** One whose files they can cut must have this one. 0 if nobody knows without a wait. */
  knownSizeBytes?(ino: InodeNumber): number;
  /** The file may be growing, and a drop of its last page disturbs neither a write nor a cut. */
  mayDropLastPage?(ino: InodeNumber, sizeBytes: number): boolean;
  /** Whether another mount may have changed the file since the kernel heard of its size. */
  isShared(ino: InodeNumber): boolean;
  /** It has set-user-id or set-group-id, or nobody knows without a wait. */
  mayHaveSetId(ino: InodeNumber): boolean;
  /** A trash may record who removes or replaces a name. */
  hasTrash?(): boolean;
  /** SEEK_DATA 3 or SEEK_HOLE 4; NO_DEVICE (ENXIO) past the end. */
  seek(handle: number, offsetBytes: number, whence: number): Awaitable<number>;
  copyRange(
    source: number,
    sourceOffsetBytes: number,
    target: number,
    targetOffsetBytes: number,
    lengthBytes: number,
    caller: Caller,
  ): Awaitable<number>;

  openDirectory(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile>;
  /**
   * Entries after `cookie` (0 from the start, "." and ".." included) until `take` returns false for one that did not fit.
   * With `withAttributes`, every entry with attributes that `take` accepted counts one lookup.
   */
  readDirectory(handle: number, cookie: number, withAttributes: boolean, take: (entry: DirectoryEntry) => boolean): Awaitable<void>;
  releaseDirectory(handle: number): void;
  syncDirectory(handle: number): Awaitable<void>;

  /**
   * Takes the promise of a call that changes names. If the change still waits for the server, it never
   * happens, and the promise rejects with INTERRUPTED. A change that was made stays.
   */
  withdraw(change: Promise<unknown>): void;

  /**
   * True when `lookup` is known to fail with NOT_FOUND; false says nothing. Each new file is looked up
   * first, and an exception would cost more than the rest of that request.
   */
  lacksName(parent: InodeNumber, name: Name, caller: Caller): boolean;
  /** For how long a kernel may remember that `lacksName` was true in this directory. Default 0. */
  missingNameMs?(parent: InodeNumber): number;
  /** As `lacksName`, for `getXattr` and `capabilityBytes`, and NO_DATA. */
  lacksXattr(ino: InodeNumber, name: string): boolean;

  getXattr(ino: InodeNumber, name: string): Awaitable<Uint8Array>;
  /**
   * The length of security.capability, which a kernel asks for before a write(2) to take it away. An immutable file always has some: to take it
   * away is refused, and with it the write.
   */
  capabilityBytes(ino: InodeNumber): Awaitable<number>;
  /** `flags`: setxattr(2) XATTR_CREATE 1, XATTR_REPLACE 2. `killSetGid`: FUSE_SETXATTR_ACL_KILL_SGID. */
  setXattr(ino: InodeNumber, name: string, value: Uint8Array, flags: number, killSetGid: boolean, caller: Caller): Awaitable<void>;
  /** Names of the namespace trusted are for root alone. */
  listXattr(ino: InodeNumber, caller: Caller): Awaitable<readonly string[]>;
  removeXattr(ino: InodeNumber, name: string, caller: Caller): Awaitable<void>;
  /** access(2) mask R 4, W 2, X 1. */
  access(ino: InodeNumber, mask: number, caller: Caller): Awaitable<void>;

  /** The root and every inode of which the front end's kernel holds lookups. */
  knownToKernel(): readonly InodeNumber[];
  /** With an inode, a quota of a directory around it takes the place of the file system. */
  statistics(ino?: InodeNumber): Awaitable<FileSystemStatistics>;
  /**
   * Returns when all that was answered so far is durable: for a front end that promises it of each
   * change. It leaves out the changes of dark shards on which the scope does not depend.
   */
  whenDurable(scope?: DurableScope): Awaitable<void>;
  /**
   * syncfs(2): everything of this mount on stable storage. `isUnheard`: no program learns the
   * result, so the error of an earlier change stays for the next call.
   */
  syncAll(isUnheard?: boolean): Awaitable<void>;
  /** The front end that wants to hear what its kernel must forget, and calls `done` when it has. One listener; free when nobody listens. */
  onInvalidate: ((what: Invalidation, done?: () => void) => void) | null;
}

/**
 * Throws to refuse a change that begins at the offset. `names.dirent` is null for a missing name.
 * The guard must not catch what that call throws: the vfs fetches the name and asks again.
 */
export type ChangeGuard = (
  xattrNames: readonly string[],
  offsetBytes: number,
  names: { dirent(parent: InodeNumber, name: Name): object | null },
) => void;

export interface GuardedVfs extends Vfs {
  /** The directory of the tenant, if the session has one. Default: the root. */
  readonly root?: InodeNumber;
  readonly conflicts: {
    onConflict: ((finding: Finding, error: CfsError) => void) | null;
    isRepeated: (command: ClientCommand, xattrNames: readonly string[]) => boolean;
  };
  /**
   * Calls `guard` with each `write`, `allocate` and `copyRange` to the handle, in the same step. No
   * other client can change the file between the two. Block volumes fence their writers with this.
   */
  guardChanges(handle: number, guard: ChangeGuard): void;
  /** Returns the error of an earlier write that `flush` would report, without a wait. */
  takeError(handle: number): CfsError | null;
}

/** An inode with its path, or all that calls have done or seen since `NameSwaps.fromNow`. */
export type DurableScope = InodeNumber | { readonly epoch: number; readonly unseenSeq: number };
