/**
 * Empties the content that has lost its inode, a few hundred regions at a time.
 *
 * Deleted clones of a file are emptied together with it. Otherwise no segment would die before the
 * last of them has its turn.
 */
import type { CfsError, InodeNumber } from "@cfs/core";
import { listZombies, refersBack } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { localFault } from "./dead-segments.ts";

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

/**
 * Resolves with the regions that have gone, and with 0 only if no zombie can go. One with a damaged
 * record stays, and holds up no other.
 */
export async function dropZombies(shard: Shard, onFailure: (error: CfsError) => void): Promise<number> {
  const { state } = shard;
  let zombies = await listZombies(state, 0, zombiesPerStep);
  const excessBytes = state.references.zombieBytes;
  if (zombies.length === 0 && excessBytes > 0) await shard.run({ type: "reclaim", step: { kind: "zombieBytes", excessBytes } });
  for (; zombies.length > 0; zombies = await listZombies(state, zombies.at(-1) ?? 0, zombiesPerStep)) {
    const counts = await nextCounts(state, zombies, (reason) => onFailure(localFault(reason)));
    await Promise.all(Array.from(counts, ([ino, regionsMax]) => shard.run({ type: "dropContent", ino, regionsMax })));
    if (counts.size > 0) return [...counts.values()].reduce((sum, count) => sum + count);
  }
  return 0;
}

/** How many of its last regions can go. The command must meet no damaged record. */
function readableCount(state: KvState, ino: InodeNumber, indexes: readonly number[], onFault: (reason: unknown) => void): number {
  for (const [at, index] of indexes.entries()) {
    try {
      segmentsOf(state, ino, index);
    } catch (reason) {
      onFault(reason);
      return at;
    }
  }
  return Math.max(1, indexes.length);
}

/** The regions of one step, by file. */
async function nextCounts(
  state: KvState,
  zombies: readonly InodeNumber[],
  onFault: (reason: unknown) => void,
): Promise<Map<InodeNumber, number>> {
  await state.prefetch(zombies, (ino) => segmentsOf(state, ino, lastRegions(state, ino, 1)[0] ?? 0));
  const chosen = new Map<InodeNumber, number[]>();
  let regionCount = 0;
  for (const zombie of zombies) {
    if (regionCount >= regionsPerStep || chosen.has(zombie)) continue;
    try {
      segmentsOf(state, zombie, lastRegions(state, zombie, 1)[0] ?? 0);
      const family = await familyOf(state, zombie, lastRegions(state, zombie, regionsPerStep).length);
      const shareCount = Math.ceil((regionsPerStep - regionCount) / family.size);
      for (const ino of family) {
        if (chosen.has(ino)) continue;
        const indexes = lastRegions(state, ino, shareCount);
        chosen.set(ino, indexes);
        regionCount += Math.max(1, indexes.length);
      }
    } catch (reason) {
      onFault(reason);
    }
  }
  if (state.prefetcher.isCold) {
    const regions = [...chosen].flatMap(([ino, indexes]) => indexes.map((index) => ({ ino, index })));
    await state.prefetch(regions, ({ ino, index }) => segmentsOf(state, ino, index));
  }
  const counts = Array.from(chosen, ([ino, indexes]) => [ino, readableCount(state, ino, indexes, onFault)] as const);
  return new Map(counts.filter(([, count]) => count > 0));
}
