/**
 * Which inode counts a shard gives out. Programs see the count alone (shownInode in core), so no
 * two shards may give out the same, and the counts stay small for programs with 32-bit inode
 * numbers.
 *
 *     counts   0 ...... stripe ...... 2 stripes ...... 3 stripes ...... 4 stripes ...
 *     shard         0            1               2               0                     of three
 */
import type { Superblock } from "./records.ts";

/** Counts that one shard gives out before the next shard's begin. */
const stripe = 65_536;

/** The first count of a new shard. Count 1 is the root directory. */
export function firstCount(shard: number): number {
  return shard === 0 ? 2 : shard * stripe;
}

export interface CountGrant {
  readonly begin: number;
  readonly end: number;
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
