/**
 * Spreads a deep tree by its amount. The mount counts what it has put into each shard. The new
 * directories of a shard that has had its share go to another one, until that has had its share.
 *
 * Such a mkdir is a transaction, and waits for the files before it (closed-below.ts). So each one
 * has a price, which the work earns. No server relies on the choice.
 */

/** A smaller tree lies in one shard, or in two. */
const shareBytes = 64 << 20;
/** What an inode counts beside its data. */
const inodeBytes = 16 << 10;
/** Two segments. With less, the groups of small files would end too early to pass the journal. */
const priceBytes = 4 << 20;

export class ShardFills {
  /** By shard. A shard begins at 0 again when it becomes the target. */
  readonly #bytes: Map<number, number> = new Map();
  #creditBytes = 0;
  #target: number | null = null;

  noteInode(shard: number): void {
    this.noteBytes(shard, inodeBytes);
  }

  noteBytes(shard: number, bytes: number): void {
    this.#bytes.set(shard, (this.#bytes.get(shard) ?? 0) + bytes);
    this.#creditBytes = Math.min(shareBytes, this.#creditBytes + bytes);
  }

  #isFull(shard: number): boolean {
    return (this.#bytes.get(shard) ?? 0) >= shareBytes;
  }

  /** For a new directory whose parent is in `home`. Null: any further shard. */
  shardFor(home: number): number | null {
    if (!this.#isFull(home) || this.#creditBytes < priceBytes) return home;
    return this.#target === null || this.#isFull(this.#target) ? null : this.#target;
  }

  /** A directory has left the shard of its parent for this one. */
  noteMoved(shard: number): void {
    this.#creditBytes -= priceBytes;
    if (shard !== this.#target || this.#isFull(shard)) this.#bytes.set(shard, 0);
    this.#target = shard;
  }
}
