/**
 * Drops fetched bytes, on the node that serves them. Each shard drops its oldest fills first.
 *
 * A fill is one segment, so an eviction frees whole segments and leaves the compactor no work. No
 * server sees the reads that mounts send to the drives, so an order by use would cost each a call.
 */
import type { InodeNumber } from "@cfs/core";
import { evictedBytesMax, isBacked, originItemsMax, regionBytes, shardOf } from "@cfs/namespace";
import type { OriginRange } from "@cfs/namespace";
import { changeOriginIn } from "./origin-node.ts";
import type { OriginNode } from "./origin-node.ts";

/** Of one shard in one call, so that the call stays short. */
const commandsMax = 32;
const fillsPerCommand = 64;
/** The queue may have so much of files that are gone, beyond the bytes that are cached. */
const slackBytes = 64 << 20;

/** `share` is from 0 to 1, and 1 also empties the queue. Returns the dropped bytes. */
export async function evictShare(node: OriginNode, id: number, share: number): Promise<number> {
  const { shards } = node.parts.engine;
  const dropped = shards.list.map(async ({ id: group, state }) => {
    const beforeBytes = state.origins.sums(id).cachedBytes;
    const excessBytes = (): number => {
      const { cachedBytes, queuedBytes } = state.origins.sums(id);
      return share >= 1 ? queuedBytes : Math.max(cachedBytes - beforeBytes * (1 - share), queuedBytes - 2 * cachedBytes - slackBytes);
    };
    for (let count = 0; count < commandsMax && excessBytes() > 0; count++) {
      const change = { kind: "evict" as const, id, ranges: [] as OriginRange[], fills: [] as number[] };
      let leftBytes = excessBytes();
      for (const { number, ranges } of await state.origins.listFills(id, fillsPerCommand)) {
        if (ranges.some(({ ino }) => node.pinned.has(ino))) continue;
        if (leftBytes <= 0 || change.ranges.length + ranges.length > originItemsMax) break;
        change.ranges.push(...ranges);
        change.fills.push(number);
        for (const { lengthBytes } of ranges) leftBytes -= lengthBytes;
      }
      if (change.fills.length === 0) break;
      await changeOriginIn(shards, group - 1, change);
    }
    return Math.max(0, beforeBytes - state.origins.sums(id).cachedBytes);
  });
  return (await Promise.all(dropped)).reduce((sum, bytes) => sum + bytes, 0);
}

/** The files are of one directory. Null when none has bytes left, and else the dropped bytes. */
export async function evictFiles(node: OriginNode, inos: readonly InodeNumber[]): Promise<number | null> {
  const { shards } = node.parts.engine;
  const cachedBytes = (): number => inos.reduce((sum, ino) => sum + (node.marked(ino)?.inode.allocatedBytes ?? 0), 0);
  const ranges: OriginRange[] = [];
  let [id, leftBytes] = [0, evictedBytesMax];
  for (const ino of inos) {
    const found = node.marked(ino);
    const [index] = shards.ofInode(ino).state.findRegions(ino, { begin: 0, end: Infinity, countMax: 1, isBackward: false });
    if (found === null || !isBacked(found.inode) || node.pinned.has(ino)) continue;
    if (index === undefined || leftBytes <= 0 || ranges.length === originItemsMax) continue;
    ranges.push({ ino, offsetBytes: index * regionBytes, lengthBytes: evictedBytesMax });
    [id, leftBytes] = [found.mark.id, leftBytes - found.inode.allocatedBytes];
  }
  const [first] = ranges;
  if (first === undefined) return null;
  const beforeBytes = cachedBytes();
  await changeOriginIn(shards, shardOf(first.ino, shards.count), { kind: "evict", id, ranges, fills: [] });
  return Math.max(0, beforeBytes - cachedBytes());
}
