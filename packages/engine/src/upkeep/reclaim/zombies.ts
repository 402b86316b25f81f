/**
 * Empties the content that has lost its inode, a few hundred regions at a time.
 *
 * Deleted clones of a file are emptied together with it. Otherwise no segment would die before the
 * last of them has its turn.
 */
import type { InodeNumber } from "@cfs/core";
import { listZombies, refersBack } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

const regionsPerStep = 256;
/** A zombie begins with more than eight regions, so these fill a step. */
const zombiesPerStep = 32;

function lastRegions(state: KvState, ino: InodeNumber, countMax: number): number[] {
  return state.findRegions(ino, { begin: 0, end: Infinity, countMax, isBackward: true });
}

function segmentsOf(state: KvState, ino: InodeNumber, index: number): Segment[] {
  return state.region(ino, index)?.extents.flatMap(({ source }) => (source.kind === "chunk" && state.segment(source.segment)) || []) ?? [];
}

/** The zombie, and those that share the segment at its end. */
async function familyOf(state: KvState, ino: InodeNumber, regionsMax: number): Promise<Set<InodeNumber>> {
  const family = new Set([ino]);
  const source = state.region(ino, lastRegions(state, ino, 1)[0] ?? 0)?.extents.at(-1)?.source;
  const segment = source?.kind === "chunk" ? state.segment(source.segment) : null;
  if (segment === null || !refersBack(segment) || !state.references.areKept) return family;
  // The search must not cost much more than the step.
  if (segment.chunks.some(({ refs }) => refs > 4 * regionsMax)) return family;
  for await (const users of state.references.usersOf(segment.id)) {
    for (const user of users) if (family.size < regionsPerStep && state.isZombie(user.ino)) family.add(user.ino);
    if (users.length >= regionsPerStep) break;
  }
  return family;
}

/** Resolves with the regions that have gone, and with 0 only if there was no zombie. */
export async function dropZombies(shard: Shard): Promise<number> {
  const { state } = shard;
  const zombies = await listZombies(state, 0, zombiesPerStep);
  const excessBytes = state.references.zombieBytes;
  if (zombies.length === 0 && excessBytes > 0) await shard.run({ type: "reclaim", step: { kind: "zombieBytes", excessBytes } });
  await state.prefetch(zombies, (ino) => segmentsOf(state, ino, lastRegions(state, ino, 1)[0] ?? 0));
  const counts = new Map<InodeNumber, number>();
  let regionCount = 0;
  for (const zombie of zombies) {
    if (regionCount >= regionsPerStep || counts.has(zombie)) continue;
    const family = await familyOf(state, zombie, lastRegions(state, zombie, regionsPerStep).length);
    const shareCount = Math.ceil((regionsPerStep - regionCount) / family.size);
    for (const ino of family) {
      if (counts.has(ino)) continue;
      const count = Math.max(1, lastRegions(state, ino, shareCount).length);
      counts.set(ino, count);
      regionCount += count;
    }
  }
  if (state.prefetcher.isCold) {
    const regions = [...counts].flatMap(([ino, count]) => lastRegions(state, ino, count).map((index) => ({ ino, index })));
    await state.prefetch(regions, ({ ino, index }) => segmentsOf(state, ino, index));
  }
  await Promise.all(Array.from(counts, ([ino, regionsMax]) => shard.run({ type: "dropContent", ino, regionsMax })));
  return regionCount;
}
