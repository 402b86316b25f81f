/**
 * Ranks the segments on the drives by age times size. The age of a segment is the time since any of
 * its files was changed or read.
 */
import type { SegmentId } from "@cfs/core";
import { listRegions } from "@cfs/namespace";
import type { KvState, ListedRegion, Region, Segment } from "@cfs/namespace";
import type { TierContext } from "../tier-context.ts";

export interface AgedSegment {
  readonly id: SegmentId;
  readonly ageMs: number;
  readonly sizeBytes: number;
}

const rankedMax = 100_000;
const regionsPerPage = 500;

function ranked(found: ReadonlyMap<SegmentId, AgedSegment>): AgedSegment[] {
  return [...found.values()].sort((one, other) => other.ageMs * other.sizeBytes - one.ageMs * one.sizeBytes).slice(0, rankedMax);
}

/** The oldest and largest come first. `usedMs` has later uses than the inodes show. */
export async function rankSegments(
  tier: TierContext,
  usedMs: ReadonlyMap<SegmentId, number>,
  isWanted: (segment: Segment) => boolean,
): Promise<AgedSegment[]> {
  const { nowMs } = tier;
  let found = new Map<SegmentId, AgedSegment>();
  const add = (state: KvState, { ino, region }: ListedRegion): void => {
    for (const id of segmentsOf(region)) {
      const [segment, inode] = [state.segment(id), state.inode(ino)];
      if (segment === null || segment.places.length === 0 || !isWanted(segment)) continue;
      // A program can set the time of access, also to the future. Nobody uses a deleted file.
      const [changedMs, readMs] = [(inode?.ctimeSec ?? 0) * 1000, (inode?.atimeSec ?? 0) * 1000];
      const lastMs = Math.max(changedMs, readMs <= nowMs ? readMs : 0, usedMs.get(id) ?? 0);
      const ageMs = Math.min(Math.max(1, nowMs - lastMs), found.get(id)?.ageMs ?? Number.POSITIVE_INFINITY);
      found.set(id, { id, ageMs, sizeBytes: segment.segmentBytes });
    }
  };
  for (const { state } of tier.engine.shards.list.filter((shard) => shard.state.usage().fragmentBytes > 0)) {
    let page: readonly ListedRegion[] = [];
    do {
      page = await listRegions(state, page.at(-1) ?? null, regionsPerPage);
      tier.mustBeOpen();
      for (const region of page) add(state, region);
      if (found.size > 2 * rankedMax) found = new Map(ranked(found).map((one) => [one.id, one]));
    } while (page.length === regionsPerPage);
  }
  return ranked(found);
}

export function segmentsOf(region: Region | null): Set<SegmentId> {
  return new Set(region?.extents.flatMap(({ source }) => (source.kind === "chunk" ? source.segment : [])));
}
