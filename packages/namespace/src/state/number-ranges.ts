/**
 * Which inode counts a shard gives out. Programs see the count alone (shownInode in core), so no
 * two shards may give out the same, and the counts stay small for programs with 32-bit inode
 * numbers.
 *
 *     counts   0 ...... stripe ...... 2 stripes ...... 3 stripes ...... 4 stripes ...
 *     shard         0            1               2               0                     of three
 *
 * A shard that has used its first stripe borrows the lowest unused ones
 * (operations/inode-grants.ts).
 */
import { discardsInode, statInode } from "@cfs/core";
import type { CountRange, Superblock } from "./records.ts";

/** Counts that one shard gives out before the next shard's begin. */
const stripe = 65_536;
/** Inode counts are numbers of 53 bits less the 16 of the slot. `discardsInode` has the last. */
export const inodeCountMax: number = 2 ** 37 - 1;

/** The first count of a new shard. Count 1 is the root directory. */
export function firstCount(shard: number): number {
  return shard === 0 ? 2 : shard * stripe;
}

export interface CountGrant extends CountRange {
  /** Where the next grant begins. */
  readonly next: number;
}

/** Up to `wanted` counts: fewer where the stripe of the shard ends. */
export function grantAfter({ nextInodeCount: begin, shardCount }: Superblock, wanted: number): CountGrant {
  if (shardCount === 1) return { begin, end: begin + wanted, next: begin + wanted };
  const stripeEnd = (Math.floor(begin / stripe) + 1) * stripe;
  const end = Math.min(begin + wanted, stripeEnd);
  return { begin, end, next: end === stripeEnd ? end + (shardCount - 1) * stripe : end };
}

export function stripeOf(count: number): number {
  return Math.floor(count / stripe);
}

export function isInFirstStripe({ nextInodeCount, shard }: Superblock): boolean {
  return stripeOf(nextInodeCount) === shard;
}

export function borrowedCount({ loan }: Superblock): number {
  return loan === undefined ? 0 : loan.end - loan.begin;
}

/** The first count from `countMin` on that the shard owns and has not given out. */
export function ownCountFrom({ nextInodeCount, shard, shardCount }: Superblock, countMin: number): number {
  const count = Math.max(nextInodeCount, countMin);
  const skipped = (shard + shardCount - (stripeOf(count) % shardCount)) % shardCount;
  return skipped === 0 ? count : (stripeOf(count) + skipped) * stripe;
}

/** From that count to the end of its stripe. Null if the shard has none left. */
export function loanFrom(superblock: Superblock, countMin: number): CountGrant | null {
  const begin = ownCountFrom(superblock, countMin);
  const end = (stripeOf(begin) + 1) * stripe;
  if (end > inodeCountMax) return null;
  // In the first shard, an inode with the number that the discards show could get their NFS handle.
  if (stripeOf(begin) === stripeOf(statInode(discardsInode))) return loanFrom(superblock, end);
  return { begin, end, next: ownCountFrom(superblock, end) };
}

/** The counts that the shard can still grant or lend. */
export function unusedCount(superblock: Superblock): number {
  const next = ownCountFrom(superblock, 0);
  const stripeCount = Math.ceil((stripeOf(inodeCountMax) - stripeOf(next)) / superblock.shardCount);
  return borrowedCount(superblock) + Math.max(0, stripeCount * stripe - (next % stripe));
}

/**
 * For a shard that goes on from old records. Mounts and NFS handles can still have counts that it
 * gave out later, so it leaves out its loan, all up to `countMin`, and four more stripes.
 */
export function pastLostCounts(superblock: Superblock, countMin: number): Superblock {
  const { loan, shardCount } = superblock;
  const nextInodeCount = ownCountFrom(superblock, countMin) + 4 * shardCount * stripe;
  return { ...superblock, nextInodeCount, ...(loan && { loan: { begin: loan.end, end: loan.end } }) };
}
