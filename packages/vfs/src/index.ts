/** POSIX semantics once, for every front end. */
export { CachedVfs } from "./cached-vfs.ts";
export { namesIn } from "./names-in.ts";
export type { CachedVfsOptions, CachedVfsSettings } from "./vfs-options.ts";
export type { ListedEntry, OpenWrite, Rejection, Remote, RemoteListener } from "./remote.ts";
export type {
  AttributeChange,
  Attributes,
  Awaitable,
  Caller,
  DirectoryEntry,
  Entry,
  FileKind,
  FileSystemStatistics,
  GuardedVfs,
  Invalidation,
  LockRange,
  NewNode,
  OpenFile,
  ReadResult,
  Time,
  Vfs,
  VfsWait,
  WriteOptions,
} from "./vfs.ts";
export type { DataReader, FileVersion } from "./remote.ts";
export type { Claim } from "./remote.ts";
export type { Basis, SeenInode } from "./basis.ts";
export type { Conflict, Conflicts, Finding } from "./conflicts.ts";
export type { LateChange, LateList } from "./remote.ts";
