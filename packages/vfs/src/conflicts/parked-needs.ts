/**
 * For which commands of dark shards the fsync of an inode waits: those of its own shard, those of
 * closed files that are spread from there, and renames of directories that may lie on its path.
 * A command that links two shards is never parked.
 */
import type { InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { Needs } from "../backlog/durability.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { CrashOrder } from "../commands/crash-order.ts";

const depthMax = 2_048;

export function needsOf(state: PartialState, order: CrashOrder, shardCount: number, ino: InodeNumber): Needs {
  return (change) => {
    if (order.isSpreadFrom(ino, change) || order.isSpreadFrom(state.peekInode(ino)?.parent || ino, change)) return true;
    const isInShard = (one: InodeNumber): boolean => shardOf(one, shardCount) === shardOf(change.ino, shardCount);
    if (!change.movesPaths) return isInShard(ino);
    // Where the cache ends, the path may lead anywhere.
    for (let [at, depth]: [InodeNumber | 0, number] = [ino, 0]; at !== 0 && !isInShard(at) && depth < depthMax; depth++) {
      if (at === state.root) return false;
      const cached = state.peekInode(at);
      at = cached?.inode?.kind === "directory" ? cached.inode.parent : cached?.inode?.nlink === 1 ? cached.parent : 0;
    }
    return true;
  };
}
