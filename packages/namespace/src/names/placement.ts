/**
 * Which shard has what, and where a new directory goes.
 *
 * The records of an inode are in the shard of its slot (the low 16 bits of its number). A file has
 * the slot of its directory. Most directories are in the shard of their parent, so nearly every
 * operation needs one shard only. Two levels near the root are spread. Mounts spread deeper
 * directories by the amount of their work (vfs: shard-fills.ts).
 */
import { bucketFolder, gatewayFolders, rootInode, shardKeyOf } from "@cfs/core";
import type { InodeNumber, Name, SegmentId } from "@cfs/core";
import type { Inode } from "../state/records.ts";
import type { ContentState } from "../state/state.ts";
import { nameHash } from "./cookie.ts";

/** Each shard is a Raft group with a log, a state and caches of its own. */
export const shardCountMax = 4_096;

/** A prime above `shardCountMax`, so it shares no factor with any number of shards. */
const roundStep = 4_451;

/** A whole gateway or bucket waits while one of these is dark, so they stay with their parent. */
const unspreadNames: ReadonlySet<string> = new Set([...Object.values(gatewayFolders), bucketFolder]);

/**
 * Mounts of a cluster make files of the root directory in this slot, which is in the second shard.
 * It is the same for all, because only files of one shard can share data.
 */
export const rootFilesSlot: number = 1;

export interface Placement {
  /** 1 to `shardCountMax`; fixed when the file system is made. */
  readonly shardCount: number;
  /** For tests: every new directory goes to another shard than its parent. */
  readonly isScattered: boolean;
}

export function shardOf(ino: InodeNumber, shardCount: number): number {
  return shardKeyOf(ino) % shardCount;
}

/** Fragments of all shards share the drives, so no two segments have one number. */
const segmentsPerShard: number = 2 ** 40;

export function firstSegmentOf(shard: number): SegmentId {
  return (shard * segmentsPerShard + 1) as SegmentId;
}

export function shardOfSegment(segment: SegmentId): number {
  return Math.floor(segment / segmentsPerShard);
}

/** Whether the shard that the state is of has the inode. */
export function isOwnInode(content: ContentState): (ino: InodeNumber) => boolean {
  const { shard, shardCount } = content.superblock() ?? { shard: 0, shardCount: 1 };
  return (ino) => shardOf(ino, shardCount) === shard;
}

/** The same for everybody who asks: it follows from the parent and the name. */
export function shardOfNewDirectory(parent: Pick<Inode, "ino" | "parent">, name: Name, { shardCount, isScattered }: Placement): number {
  const home = shardOf(parent.ino, shardCount);
  if (shardCount === 1) return home;
  const hash = placeHash(parent.ino, name);
  if (isScattered) return (home + 1 + (hash % (shardCount - 1))) % shardCount;
  return isSpread(parent, name) ? (hash >>> 8) % shardCount : home;
}

export function staysWithParent(name: Name): boolean {
  return unspreadNames.has(name);
}

/** Whether its depth sends a new directory to any shard. No server relies on which one it is. */
export function isSpread(parent: Pick<Inode, "ino" | "parent">, name: Name): boolean {
  return !staysWithParent(name) && (parent.ino === rootInode || parent.parent === rootInode);
}

/** The next one of a round that visits each shard once. Neighbours often share a node. */
export function shardAfter(shard: number, shardCount: number): number {
  return (shard + roundStep) % shardCount;
}

/** 0 to 2^32-1. Equal names in different directories go to different shards. */
function placeHash(parent: InodeNumber, name: Name): number {
  let value = (nameHash(name) % 0x1_0000_0000) ^ Math.imul(parent % 0x1_0000_0000, 0x9e37_79b1) ^ Math.floor(parent / 0x1_0000_0000);
  value = Math.imul(value ^ (value >>> 16), 0x85eb_ca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2_ae35);
  return (value ^ (value >>> 16)) >>> 0;
}
