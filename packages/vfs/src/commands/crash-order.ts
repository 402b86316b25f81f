/**
 * Says which commands of other shards must be durable before a command leaves the mount, so that a
 * power cut keeps no marker or manifest without its data (docs/internals/transactions.md).
 *
 * Commands of one home share a log, and never wait for each other here.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isAtimeUpdate, shardOf } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { Basis } from "../ports/basis.ts";
import type { ParkedChange } from "../ports/remote.ts";
import { ChangesBelow } from "./changes-below.ts";
import type { CachedTree } from "./changes-below.ts";
import { Latest } from "./latest.ts";
import type { ShardUses } from "./shard-uses.ts";

export class CrashOrder {
  readonly #durability: Durability;
  readonly #uses: ShardUses;
  readonly #tree: CachedTree;
  readonly #shardCount: number;
  #epoch = 0;
  #changes = new Latest();
  #appends = new Latest();
  /** Those across shards. */
  #renames = new Latest();
  /** The last commands of closed files: by the shard of their directory, then by their own. */
  readonly #spread: Map<number, Map<number, number>> = new Map();
  #below: ChangesBelow;

  constructor(durability: Durability, uses: ShardUses, tree: CachedTree, shardCount: number) {
    this.#durability = durability;
    this.#uses = uses;
    this.#tree = tree;
    this.#shardCount = shardCount;
    this.#below = new ChangesBelow(durability, tree, shardCount);
  }

  /**
   * Notes the next command, and returns the number up to which all must be durable before it, or 0.
   * `shards` is null if it needs only its home.
   */
  next(command: ClientCommand, home: number, shards: readonly number[] | null, basis?: Basis): number {
    if (command.type === "reap" || isAtimeUpdate(command)) return 0;
    this.#followEpoch();
    const { lastSeq, durableSeq } = this.#durability;
    const appends = isAppend(command, basis);
    let afterSeq = appends ? 0 : Math.max(this.#renames.outside(home), this.#below.seqBefore(command, home, basis));
    if (this.#spread.size > 0) for (const shard of shards ?? [home]) afterSeq = Math.max(afterSeq, this.#spreadSeq(shard, home));
    if (command.type === "rename" && shards !== null) {
      // A line in a log after each rename would leave no chain longer than one.
      const isInBurst = this.#renames.seq > durableSeq;
      afterSeq = Math.max(afterSeq, this.#changes.outside(home), isInBurst ? 0 : this.#appends.outside(home));
      this.#renames.note(lastSeq + 1, home);
    }
    this.#below.submitted(command, lastSeq + 1, home, shards);
    (appends ? this.#appends : this.#changes).note(lastSeq + 1, home);
    return afterSeq > durableSeq ? afterSeq : 0;
  }

  #spreadSeq(shard: number, home: number): number {
    const seqs = this.#spread.get(shard);
    if (seqs === undefined) return 0;
    const { durableSeq, parked } = this.#durability;
    let afterSeq = 0;
    for (const [own, seq] of seqs) {
      if (seq <= durableSeq && parked.length === 0) seqs.delete(own);
      else if (own !== home) afterSeq = Math.max(afterSeq, seq);
    }
    if (seqs.size === 0) this.#spread.delete(shard);
    return afterSeq;
  }

  /** A writer closes the file. `wasEmpty`: at its open. `directory` is 0 if nobody knows it. */
  closed(ino: InodeNumber, directory: InodeNumber | 0, wasEmpty: boolean): void {
    this.#followEpoch();
    if (this.#durability.isAllDurable) return this.#spread.clear();
    const own = shardOf(ino, this.#shardCount);
    const seq = this.#uses.lastSeq(own);
    if (wasEmpty) this.#changes.note(seq, own);
    this.#below.closed(ino, directory, seq);
    // The files of the root share a shard, and the first shard must not depend on that one.
    const shard = directory === 0 || directory === rootInode ? own : shardOf(directory, this.#shardCount);
    if (shard !== own) this.#spread.set(shard, (this.#spread.get(shard) ?? new Map<number, number>()).set(own, seq));
  }

  /** Whether the command may be of a closed file whose directory is in the shard of `ino`. */
  isSpreadFrom(ino: InodeNumber, change: ParkedChange): boolean {
    return change.seq <= (this.#spread.get(shardOf(ino, this.#shardCount))?.get(shardOf(change.ino, this.#shardCount)) ?? 0);
  }

  /** The numbers of a new session begin again. */
  #followEpoch(): void {
    if (this.#epoch === this.#durability.epoch) return;
    this.#epoch = this.#durability.epoch;
    [this.#changes, this.#appends, this.#renames] = [new Latest(), new Latest(), new Latest()];
    this.#below = new ChangesBelow(this.#durability, this.#tree, this.#shardCount);
    this.#spread.clear();
  }
}

/** The kernel sends the last page of a file again, so an append can begin before the end. */
function isAppend(command: ClientCommand, basis?: Basis): boolean {
  const sizeBytes = basis?.inodes[0]?.sizeBytes ?? 0;
  return command.type === "write" && sizeBytes > 0 && command.offsetBytes + command.lengthBytes > sizeBytes;
}
