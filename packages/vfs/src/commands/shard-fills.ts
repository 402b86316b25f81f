/**
 * Spreads a deep tree by its amount. The mount counts the records that it has put into each shard.
 * After a share of them, the next directory of that shard goes to another one.
 *
 * What that directory gets also counts for the shard that it has left. Otherwise its siblings would
 * stay there, and a wide tree would lie mostly in one shard.
 *
 * No server relies on the choice.
 */
import { regionBytes } from "@cfs/namespace";

/**
 * To make or remove such a directory takes four commits, for which all later changes wait. With a
 * smaller share, `rm -r` would lose more than a tenth of its speed.
 */
export const shareRecords = 2_048;

/**
 * What an inode and a write of `awayBytes` or more count for that shard. So the next sibling leaves
 * too after 1,024 tiny files, or 512 whose removal takes longer.
 */
const awayCount = 2;
const awayBytes = 64 << 10;
const countMax = 1.5 * shareRecords;

export class ShardFills {
  /** By shard. Each directory that leaves takes a share off. */
  readonly #counts: Map<number, number> = new Map();
  /** By shard: where the last directory that has moved there has come from. */
  readonly #origins: Map<number, number> = new Map();

  noteInode(shard: number): void {
    this.#add(shard, 1, awayCount);
  }

  noteBytes(shard: number, bytes: number): void {
    this.#add(shard, bytes / regionBytes, awayCount * Math.min(bytes / awayBytes, 1));
  }

  #add(shard: number, count: number, originCount: number): void {
    const origin = this.#origins.get(shard);
    this.#change(shard, count);
    if (origin !== undefined) this.#change(origin, originCount);
  }

  /** Old work must not send the directories of a later, small tree away. */
  #change(shard: number, count: number): void {
    this.#counts.set(shard, Math.min((this.#counts.get(shard) ?? 0) + count, countMax));
  }

  isFull(shard: number): boolean {
    return (this.#counts.get(shard) ?? 0) >= shareRecords;
  }

  isHalfFull(shard: number): boolean {
    return (this.#counts.get(shard) ?? 0) >= shareRecords / 2;
  }

  noteLeft(shard: number, to: number): void {
    this.#change(shard, -shareRecords);
    this.#origins.set(to, shard);
  }
}
