/**
 * Spreads a deep tree by its amount. The mount counts the records that it has put into each shard.
 * After a share of them, the next directory of that shard goes to another one.
 *
 * No server relies on the choice.
 */
import { regionBytes } from "@cfs/namespace";

/**
 * To make or remove such a directory takes four commits, for which all later changes wait. With a
 * smaller share, `rm -r` would lose more than a tenth of its speed.
 */
export const shareRecords = 2_048;

export class ShardFills {
  /** By shard, since a directory has last left it. */
  readonly #counts: Map<number, number> = new Map();

  noteInode(shard: number): void {
    this.#add(shard, 1);
  }

  noteBytes(shard: number, bytes: number): void {
    this.#add(shard, bytes / regionBytes);
  }

  #add(shard: number, count: number): void {
    this.#counts.set(shard, (this.#counts.get(shard) ?? 0) + count);
  }

  isFull(shard: number): boolean {
    return (this.#counts.get(shard) ?? 0) >= shareRecords;
  }

  isHalfFull(shard: number): boolean {
    return (this.#counts.get(shard) ?? 0) >= shareRecords / 2;
  }

  noteLeft(shard: number): void {
    this.#counts.delete(shard);
  }
}
