/**
 * The inode counts that a repaired shard must not give out again, although its records may be too
 * old to show that.
 */
import { discardsInode, shownInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { inodeCountMax, shardOf, stripeOf } from "@cfs/namespace";
import type { Superblock } from "@cfs/namespace";

/**
 * One shard's counts are a guess for how far the others were. But under earlier releases a busy
 * shard could reach the end alone, and the others must still have counts to lend it.
 */
const guessMax = Math.floor(inodeCountMax / 16);

export class UsedCounts {
  /** By shard. */
  readonly #highest: number[];
  #lentEnd: number;

  constructor(superblocks: readonly Pick<Superblock, "loan">[]) {
    this.#highest = superblocks.map(() => 0);
    this.#lentEnd = Math.max(...superblocks.map(({ loan }) => loan?.end ?? 0));
  }

  /** Some record still names this inode. */
  note(ino: InodeNumber): void {
    if (ino === discardsInode) return;
    const [count, shard] = [shownInode(ino), shardOf(ino, this.#highest.length)];
    this.#highest[shard] = Math.max(this.#highest[shard] ?? 0, count);
    if (stripeOf(count) % this.#highest.length !== shard) this.#lentEnd = Math.max(this.#lentEnd, count);
  }

  highestOf(shard: number): number {
    return Math.max(this.#highest[shard] ?? 0, this.#lentEnd, Math.min(guessMax, Math.max(...this.#highest)));
  }
}
