/**
 * The records of the namespace as they live in memory. Encodings are in record-format.ts, keys in
 * keys.ts.
 *
 * Records are mutable and owned by the State that returned them: only `applyCommand` changes them,
 * and only after it told the State (changeInode and its like), because the State may have to copy
 * or encode them.
 */
import type { ClientId, FileLock, InodeNumber, Name, SegmentId, SafetyLimit } from "@cfs/core";
import type { Fingerprint } from "../dedupe/dedupe-records.ts";
import type { Links } from "../trees/tree-records.ts";

/** The numbers are on disk: never changed. */
export const fileKinds = ["file", "directory", "symlink", "character", "block", "fifo", "socket"] as const;
export type FileKind = (typeof fileKinds)[number];

/** The numbers are on disk: never changed. What they mean: inode-flags.ts. */
export const inodeFlag = { immutable: 1, appendOnly: 2, noDump: 4, noAtime: 8 } as const;
export const inodeFlagsMax = 15;

export interface Inode {
  readonly ino: InodeNumber;
  generation: number;
  readonly kind: FileKind;
  /** Permission, set-id and sticky bits, 0 to 0o7777. */
  mode: number;
  /** A sum of `inodeFlag`. */
  flags: number;
  uid: number;
  gid: number;
  /** 0 for an orphan. A directory has 2 plus its subdirectories. */
  nlink: number;
  readonly rdev: number;
  sizeBytes: number;
  /** Bytes covered by extents or inline data. Exact on the server; see `isAllocatedStale`. */
  allocatedBytes: number;
  /** Only on a partial state: the server knows a better `allocatedBytes`. Not encoded. */
  isAllocatedStale: boolean;
  atimeSec: number;
  atimeNsec: number;
  mtimeSec: number;
  mtimeNsec: number;
  ctimeSec: number;
  ctimeNsec: number;
  birthSec: number;
  birthNsec: number;
  /** The directory that holds this directory (the root holds itself); 0 for other kinds. */
  parent: InodeNumber | 0;
  /** Names in a directory without "." and ".."; 0 for other kinds. */
  entryCount: number;
  /** The symlink's target, null for other kinds. */
  readonly target: Uint8Array | null;
  /** Bytes of inline data, 0 to 4096; 0 when the content is in extents or empty. */
  inlineBytes: number;
  /**
   * The inline data, where a mount has loaded it. Read it with `State.inline`. It is replaced,
   * never changed in place.
   */
  inline: Uint8Array | null;
  /** True once content went to extents; then inlineBytes is 0 until a truncate to 0. */
  hasExtents: boolean;
  /**
   * Sorted names of extended attributes; their values are records of their own. Replaced, never
   * changed in place.
   */
  xattrNames: readonly string[];
  /**
   * Only on a server: the newest kept cut when the inode was made. Only later cuts show it. In a
   * cache: `cutMax`.
   */
  born?: number;
  /** Only on a server (names/homes.ts). */
  home?: { readonly parent: InodeNumber; readonly name: Name } | undefined;
  /** Only on a server: a second count of two or more names (names/link-witness.ts). */
  nameCount?: number | undefined;
  /** Only on a server: the top directory of the innermost tree (trees/tree-records.ts). */
  tree?: InodeNumber | undefined;
  /** Only on a server: where it has its names, unless the home says all (trees/link-trees.ts). */
  links?: Links | undefined;
  /** Only on a server: it counts for its user and its group (quotas/quota-state.ts). */
  isOwnerCharged?: true;
  /** Only on a server (quotas/charges.ts). With it, even with 0, many names count too. */
  xattrChargeBytes?: number;
}

export interface Dirent {
  readonly ino: InodeNumber;
  readonly kind: FileKind;
}

/** Where the bytes of an extent are. */
export type ExtentSource =
  | { readonly kind: "log"; readonly entryIndex: number; readonly payloadOffsetBytes: number }
  | { readonly kind: "chunk"; readonly segment: SegmentId; readonly chunkIndex: number; readonly rawOffsetBytes: number }
  | { readonly kind: "reserved" };

/** A range of a file inside one region. */
export interface Extent {
  /** From the start of the region, 0 to 2^20-1. */
  readonly offsetBytes: number;
  /** 1 to 2^20. */
  readonly lengthBytes: number;
  readonly source: ExtentSource;
}

export const regionBytes: number = 1 << 20;
export const inlineBytesMax: number = 4096;

/** Sorted by offset, without overlap. */
export interface Region {
  extents: Extent[];
}

/** Sorted, disjoint, non-adjacent runs [begin, end) of region numbers that hold extents. */
export interface RegionRuns {
  runs: { begin: number; end: number }[];
}

/** Which regions of a file exist: their runs, or a mark that bitmaps list them. */
export type RegionList = RegionRuns | "bitmaps";

/** Three levels of such bitmaps cover the 32 bits of a region number (region-bitmaps.ts). */
export const bitmapBits: number = 2048;
export const bitmapLevelCount: number = 3;

export interface FragmentPlace {
  /** Index into the drive table of the superblock. */
  readonly drive: number;
  readonly container: number;
  /** A multiple of 4096. */
  readonly offsetBytes: number;
}

/** A chunk as the packer made it. */
export interface ChunkShape {
  readonly storedOffsetBytes: number;
  readonly storedBytes: number;
  readonly rawBytes: number;
  /** 0 none, 1 LZ4, 2 zstd, 3 a delta against the nearest chunk before it that is none. */
  readonly codec: number;
}

export interface ChunkRecord extends ChunkShape {
  /** Extents that point here. */
  refs: number;
  /** Sum of their lengths: bytes that several share count as often. 0 without refs. */
  extentBytes: number;
  /** Only in an indexed segment. */
  fingerprint?: Fingerprint;
}

/** Where the bucket of the S3 tier has a segment. */
export interface BlobCopy {
  /** 32 hex digits. */
  readonly blob: string;
  readonly offsetBytes: number;
  /** Of the chunk table at the end of the segment. */
  readonly tableBytes: number;
}

export interface Segment {
  readonly id: SegmentId;
  generation: number;
  readonly k: number;
  readonly m: number;
  /** Payload bytes of each fragment, a multiple of 4096. */
  readonly fragmentBytes: number;
  /** Bytes of the coded payload that carry data: chunks and chunk table. */
  readonly segmentBytes: number;
  /** k+m places in fragment order; none when the segment is evicted. */
  places: FragmentPlace[];
  chunks: ChunkRecord[];
  /**
   * What chunks store of the bytes that extents point at: accounting.ts, liveBytesOf. 0 when and
   * only when no extent points here.
   */
  liveBytes: number;
  /**
   * Places in files that the segment's own table does not tell may point here: more than one did at
   * some time, for all that is known.
   */
  isShared: boolean;
  /** It has deduplicated data, and back references. Set before its first extent, or never. */
  isIndexed?: true;
  /** All its data was that of caches when it was made. */
  readonly isOfCache?: true;
  /** A setting has chosen its code. It has at most one fragment in each failure domain. */
  hasOwnCode?: true;
  /** Random and secret. Set when it is made, or never (content/stamps.ts). */
  stamp?: string;
  /** Of its places over hosts and domains, if the shard knew them (spreads/spreads.ts). */
  spread?: string;
  /** Present when the store has confirmed an upload. */
  readonly copy?: BlobCopy;
}

/**
 * Payloads of the log are counted by runs of this many entries: a payload stays as long as an
 * extent points into its run.
 */
export const entriesPerRun: number = 1024;

export function runOf(entryIndex: number): number {
  return Math.floor(entryIndex / entriesPerRun);
}

/** Extents that point at payloads of one run of log entries. */
export interface LogRunUse {
  readonly run: number;
  liveExtents: number;
  liveBytes: number;
}

export interface Session {
  readonly clientId: ClientId;
  /** The last command applied, 0 at first. */
  seq: number;
  /** Inode counts [begin, end) that this client may use. */
  grants: { begin: number; end: number }[];
  /** The last commands that failed, oldest first: who asks again hears the same. */
  failures: { readonly seq: number; readonly errno: number }[];
  /** Only in the first shard, and only while the session is suspended. */
  readonly suspension?: Suspension;
}

/**
 * The mount has been silent, and others may have taken what it had. Nobody waits for it at the
 * start of an epoch, and it must check its unsent changes before they count.
 */
export interface Suspension {
  /** Seconds since 1970. */
  readonly sinceSec: number;
  /** For people. Empty if the mount has not been here since the epoch began. */
  readonly host: string;
  readonly mountpoint: string;
  /** Others may have had locks that exclude its own on these files, and on no other. */
  readonly takenLocks: readonly Pick<FileLock, "ino" | "kind">[] | "all";
}

/** So many failures of one session are remembered, for commands that come again. */
export const failuresMax = 64;

export type DriveState = "ok" | "failed" | "draining" | "removed";

export interface DriveRecord {
  /** Position in the table: never used again. */
  readonly index: number;
  readonly id: string;
  /** Number of the node that has it. */
  readonly node: number;
  state: DriveState;
  /** Such as "ssd". Only with `rulesWithClasses`. */
  readonly driveClass?: string;
}

/** A node that is draining still runs, and gives its data and its votes to the others. */
export type NodeState = "ok" | "draining" | "removed";

/** A server of the cluster. */
export interface NodeRecord {
  /**
   * From 1, in the order of joining, and never used again. Also the number of its replica in every
   * Raft group.
   */
  readonly number: number;
  readonly id: string;
  /** HOST:PORT, where others reach it. */
  readonly address: string;
  /** Such as "rack=r7". */
  readonly labels: readonly string[];
  readonly state: NodeState;
  /** The node is in maintenance until the coordinator removes this, at that time since 1970. */
  readonly maintenanceUntilSec?: number;
}

/** Inode counts [begin, end). */
export interface CountRange {
  readonly begin: number;
  readonly end: number;
}

export interface Superblock {
  readonly formatVersion: number;
  /** The rules by which this shard applies commands (rules-version.ts). */
  rulesVersion: number;
  readonly clusterId: string;
  /** Which shard of the file system this is, 0 to shardCount-1. */
  readonly shard: number;
  readonly shardCount: number;
  nextInodeCount: number;
  /** What is left of the counts that it has borrowed last. Only with `rulesWithLoans`. */
  loan?: CountRange;
  nextSegment: number;
  /**
   * Grows with each change of the tables below. Only those of the first shard count. Its high bits
   * name the last forced repair (trust: lineage.ts), so it needs all 53.
   */
  mapEpoch: number;
  /** By number: the first is number 1. */
  nodes: NodeRecord[];
  drives: DriveRecord[];
  /** The default redundancy is `auto`. File systems of older releases keep the usual layout. */
  readonly isAuto?: true;
  /** In the first shard: each session has a record in each shard in which it holds anything. */
  areHoldersRecorded?: true;
  spreading?: Spreading | undefined;
}

/** Sums over the whole state, changed in the same command as what they count. */
export interface Usage {
  inodes: number;
  /** Sum of allocatedBytes of all inodes. */
  allocatedBytes: number;
  /**
   * Sums over segments: stored bytes that extents point at, and of all chunks; raw bytes of
   * fragments with headers.
   */
  segmentLiveBytes: number;
  segmentStoredBytes: number;
  fragmentBytes: number;
  segments: number;
  /** Payload bytes in the log that extents point at. */
  journalLiveBytes: number;
  /** Bytes promised by fallocate and not yet written. */
  reservedBytes: number;
}

export interface NamedDirent extends Dirent {
  readonly name: Name;
  readonly cookie: number;
}

/** How file data is spread over the drives. Only the first shard has it. */
export interface Spreading {
  readonly safetyLimit: SafetyLimit | null;
  /** By an administrator, so further drives leave the limit as it is. */
  readonly isChosen: boolean;
  /** The limit has taken so many lines of the table of drives into account. */
  readonly judgedDriveCount: number;
  readonly isBalancing: boolean;
  /** The coordinator drains a drive whose disk announces its failure. */
  readonly drainsFailingDisks?: true | undefined;
}
