/** POSIX semantics once, for every front end. */
export { andThen } from "./ports/and-then.ts";
export { CachedVfs } from "./cached-vfs.ts";
export type { CachedVfsParts } from "./cached-vfs-parts.ts";
export { cacheBudgetDefaults } from "./cache/partial-state.ts";
export { namesIn } from "./cache/names-in.ts";
export type { CachedVfsOptions, CachedVfsSettings } from "./vfs-options.ts";
export { getsPlan, plannedFileBytesMax } from "./ports/file-plan.ts";
export type { FilePlan, FilePlans } from "./ports/file-plan.ts";
export type {
  Claim,
  DataReader,
  Backlog,
  FetchedSortedPage,
  FileVersion,
  LateChange,
  RefusedChange,
  LateList,
  ListedEntry,
  OpenUnlink,
  OpenWrite,
  Rejection,
  Remote,
  RemoteListener,
  SortedQuery,
  ParkedChange,
} from "./ports/remote.ts";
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
  QuotaAdvance,
  ReadResult,
  Time,
  Vfs,
  VfsWait,
  WriteOptions,
  DurableScope,
} from "./ports/vfs.ts";
export { isSwapName, oldSwapName, swapName } from "./operations/name-swaps.ts";
export type { PermitTaker, ReadPermit } from "./operations/read-permits.ts";
export type { SortedEntry, SortedListing, SortedPage } from "./operations/sorted-listing.ts";
export type { Basis, SeenInode } from "./ports/basis.ts";
export { areOfFileSystem, areOfUsers, areWithinReach } from "./outages/kept-evidence.ts";
export { saveRefused } from "./outages/refused-changes.ts";
export { bringsData, targetOf } from "./outages/refused-files.ts";
export type { Conflict, Conflicts } from "./conflicts/conflicts.ts";
export type { Finding } from "./ports/finding.ts";
export { BrowsingVfs } from "./snapshots/browsing-vfs.ts";
export { shownNumberOf, SnapshotFiles, snapshotsName } from "./snapshots/snapshot-files.ts";
export type { SnapshotFile, SnapshotOptions, SnapshotPlace } from "./snapshots/snapshot-files.ts";
export type { SnapshotRemote } from "./snapshots/snapshot-remote.ts";
export { clone, unfinishedMark } from "./applier/clone.ts";
export { gather } from "./gather/gather.ts";
export type { Gathered, GatherRequest } from "./gather/gather.ts";
export { restore } from "./applier/restore.ts";
export { inodeIn, resolvePath } from "./applier/tree-paths.ts";
export { viewSource } from "./applier/view-source.ts";
export type { ApplyOptions, ApplyProgress, ApplyResult } from "./applier/walk.ts";
export { tracedVfs } from "./traced-vfs.ts";
export { overridden, subtreeVfs } from "./subtree-vfs.ts";
export { retainUntil, retentionOf, setLegalHold } from "./retention.ts";
export type { FoundPlace } from "./ports/quota-remote.ts";
export { markedTime, markOf } from "./ports/ctime-marks.ts";
export type { ChangeTerms } from "./commands/command-runner.ts";
export type { LiveTree } from "./applier/live-tree.ts";
export { mayCopy, pagesOf } from "./applier/tree-source.ts";
export type { TreeEntry, TreeSource } from "./applier/tree-source.ts";
export { HandOver, handOverAreas, handOverBytes, handOverVersion, mustKnowHandOver } from "./hand-over/hand-over.ts";
export {
  decodeOwner,
  dropUnfinishedHandles,
  encodeOwner,
  keptHolders,
  keptOpenFiles,
  keptOpenInodes,
  loseKeptSession,
} from "./hand-over/kept-handles.ts";
export type { Shelf, ShelfRecord } from "./hand-over/shelves.ts";
export type { ContentCache, StoredFile } from "./ports/content-cache.ts";
export type { FetchedName, NameWish } from "./ports/remote.ts";
export type { Crossed } from "./ports/remote.ts";
