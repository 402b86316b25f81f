/**
 * The port through which the protocols reach the files of a share. Unlike a `Vfs` it has no open
 * files and no references, because an NFS client can name any file at any time.
 *
 * Callers have checked all names. They call `status` for an id before they use it otherwise.
 */
import type { Name } from "@cfs/core";
import type { AttributeChange, Attributes, Awaitable, Caller, FileSystemStatistics, NewNode, ReadResult } from "@cfs/vfs";

/**
 * Names one file forever, in 8 to 48 bytes. The first 8 are the inode number that clients see.
 */
export type FileId = string;

export interface FileStatus extends Omit<Attributes, "ino" | "generation" | "flags" | "birth"> {
  /** Its times and counts may be old, so no client may see it. */
  readonly lags?: true;
}

/**
 * How much of a status a call needs. With "usual", `allocatedBytes` may be an estimate. With
 * "rights", the status of a directory may also lag, and its writers elsewhere can go on.
 */
export type Detail = "rights" | "usual" | "exact";

export type StatusChange = { -readonly [Key in "mode" | "uid" | "gid" | "sizeBytes" | "atime" | "mtime"]?: AttributeChange[Key] };

export interface Found {
  readonly id: FileId;
  readonly status: FileStatus;
}

export interface Made extends Found {
  /** A sync of the new file also makes its name durable, so its directory needs none. */
  readonly syncsItsName?: boolean;
}

export interface Listed {
  readonly name: Name;
  /** Begins as the id of the file does. */
  readonly number: string;
  readonly cookie: bigint;
  /** Null if the caller did not ask for it, or if it needs a lookup. */
  readonly found: Found | null;
}

/** Both ends count. `lockEndMax` is the end of any file. */
export interface ByteLock {
  readonly type: "read" | "write";
  readonly begin: bigint;
  readonly end: bigint;
}

/** The locks of one owner on one file. They also exclude programs that do not use NFS. */
export interface OwnerLocks {
  /** Somebody else may have had one of these locks while the gateway was away. It stays true. */
  readonly isLost?: boolean;
  /** False if another lock is in the way. */
  set(lock: ByteLock): Awaitable<boolean>;
  clear(lock: ByteLock): Awaitable<void>;
  conflict(lock: ByteLock): Awaitable<ByteLock | null>;
  close(): Awaitable<void>;
}

export type LockMethod = Exclude<keyof OwnerLocks, "isLost">;

export interface FileRange {
  readonly id: FileId;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

export interface XattrChange {
  readonly name: string;
  /** Null removes the attribute. */
  readonly value: Uint8Array | null;
  /** As for setxattr(2). */
  readonly flags: number;
}

export const mayRead = 4;
export const mayWrite = 2;
export const mayExecute = 1;
export const superuser: Caller = { uid: 0, gid: 0, pid: 0, groups: [] };

export interface FileTree {
  readonly root: FileId;
  /** Rises whenever changes that were not synced may have been lost. */
  readonly lossCount: number;
  /** Rises whenever the session with a server has ended. */
  readonly sessionLossCount: number;
  status(id: FileId, detail?: Detail): Awaitable<FileStatus>;
  /**
   * For a change that has waited and just ended: the status before it, if that is known exactly.
   */
  statusBefore?(id: FileId): FileStatus | null;
  /** Whether nobody may change this file, also in a share that can be written. */
  isReadOnly?(id: FileId): boolean;
  allows(id: FileId, mask: number, caller: Caller): Awaitable<boolean>;
  lookup(directory: FileId, name: Name, caller: Caller): Awaitable<Found>;
  /** The right to change the size is not checked here. */
  change(id: FileId, change: StatusChange, caller: Caller): Awaitable<unknown>;
  readLink(id: FileId): Awaitable<Uint8Array>;
  make(directory: FileId, name: Name, node: NewNode, caller: Caller): Awaitable<Made>;
  link(id: FileId, directory: FileId, name: Name, caller: Caller): Awaitable<unknown>;
  remove(directory: FileId, name: Name, isDirectory: boolean, caller: Caller): Awaitable<void>;
  rename(directory: FileId, name: Name, newDirectory: FileId, newName: Name, caller: Caller): Awaitable<void>;
  changeXattr(id: FileId, change: XattrChange, caller: Caller): Awaitable<void>;

  // These check no permissions.
  getXattr(id: FileId, name: string): Awaitable<Uint8Array>;
  listXattrs(id: FileId): Awaitable<readonly string[]>;
  /** `whence` is SEEK_DATA or SEEK_HOLE of lseek(2). */
  seek(id: FileId, offsetBytes: number, whence: number): Awaitable<number>;
  /** `mode` is that of fallocate(2). */
  allocate(range: FileRange, mode: number, caller: Caller): Awaitable<void>;
  /** The target shares the data of the source afterwards. */
  clone(source: FileRange, target: FileId, offsetBytes: number, caller: Caller): Awaitable<unknown>;
  /** `caller` is only for the report of the load. */
  read(id: FileId, offsetBytes: number, lengthBytes: number, caller?: Caller): Awaitable<ReadResult>;
  /** `data` is borrowed until the write has ended. */
  write(id: FileId, offsetBytes: number, data: Uint8Array, caller: Caller): Awaitable<number>;
  /** Offers the entries after the cookie, with "." and "..", until `take` returns false. */
  list(directory: FileId, cookie: bigint, withStatus: boolean, take: (entry: Listed) => boolean): Awaitable<void>;
  /** Afterwards all earlier changes of the file are durable, or `lossCount` has risen. */
  sync(id: FileId): Awaitable<void>;
  /** The same for all writes to the tree. */
  syncWrites(): Awaitable<void>;
  statistics(id: FileId): Awaitable<FileSystemStatistics>;
  openLocks(id: FileId, isReadOnly: boolean): Awaitable<OwnerLocks>;
}

/** Goes on at once if the value is there. With that of @cfs/vfs, disk threads would load it all. */
export function andThen<T, U>(value: Awaitable<T>, use: (value: T) => Awaitable<U>): Awaitable<U> {
  return value instanceof Promise ? value.then(use) : use(value);
}
