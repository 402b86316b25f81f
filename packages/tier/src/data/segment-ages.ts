/**
 * Ranks the segments on the drives by age times size. The age of a segment is the time since any of
 * its files was changed or read. For a version it is the time since its newest snapshot.
 */
import type { SegmentId } from "@cfs/core";
import { listRegions, live } from "@cfs/namespace";
import type { KvState, ListedRegion, Region, Segment } from "@cfs/namespace";
import type { TierContext } from "../tier-context.ts";
import { cutsShowing, snapshotTimes } from "./snapshot-data.ts";
import type { SnapshotTimes } from "./snapshot-data.ts";

export interface AgedSegment {
  readonly id: SegmentId;
  readonly ageMs: number;
  readonly sizeBytes: number;
  /** An old snapshot may show a part of it. */
  readonly isInOldSnapshot: boolean;
}

const rankedMax = 100_000;
const regionsPerPage = 500;

function ranked(found: ReadonlyMap<SegmentId, AgedSegment>, isFirst: (one: AgedSegment) => boolean): AgedSegment[] {
  return [...found.values()]
    .sort((one, other) => Number(isFirst(other)) - Number(isFirst(one)) || other.ageMs * other.sizeBytes - one.ageMs * one.sizeBytes)
    .slice(0, rankedMax);
}

/** Since 1970. Null for data that is about to be freed. */
function lastUseMs(
  state: KvState,
  { ino, cut }: ListedRegion,
  cuts: readonly number[],
  { timesMs }: SnapshotTimes,
  nowMs: number,
): number | null {
  if (cut !== live) return cuts.length === 0 ? null : (timesMs.get(cuts.at(-1) ?? 0) ?? nowMs);
  const inode = state.inode(ino);
  // A program can set the time of access, also to the future.
  return inode && Math.max(inode.ctimeSec * 1000, inode.atimeSec * 1000 <= nowMs ? inode.atimeSec * 1000 : 0);
}

/**
 * After `isFirst`, the oldest and largest come first. `usedMs` has later uses than the inodes show.
 */
export async function rankSegments(
  tier: TierContext,
  usedMs: ReadonlyMap<SegmentId, number>,
  isWanted: (segment: Segment) => boolean,
  isFirst: (one: AgedSegment) => boolean = () => false,
): Promise<AgedSegment[]> {
  const { nowMs } = tier;
  const times = await snapshotTimes(tier);
  let found = new Map<SegmentId, AgedSegment>();
  const add = (state: KvState, listed: ListedRegion): void => {
    const segments = [...segmentsOf(listed.region)]
      .flatMap((id) => state.segment(id) ?? [])
      .filter((segment) => segment.places.length > 0 && isWanted(segment));
    if (segments.length === 0) return;
    const cuts = cutsShowing(state, listed);
    const lastMs = lastUseMs(state, listed, cuts, times, nowMs);
    if (lastMs === null) return;
    for (const { id, segmentBytes: sizeBytes } of segments) {
      const known = found.get(id);
      const ageMs = Math.min(Math.max(1, nowMs - Math.max(lastMs, usedMs.get(id) ?? 0)), known?.ageMs ?? Number.POSITIVE_INFINITY);
      const isInOldSnapshot = known?.isInOldSnapshot === true || (cuts[0] ?? Number.POSITIVE_INFINITY) <= times.lastOldCut;
      found.set(id, { id, ageMs, sizeBytes, isInOldSnapshot });
    }
  };
  for (const { state } of tier.engine.shards.list.filter((shard) => shard.state.usage().fragmentBytes > 0)) {
    let page: readonly ListedRegion[] = [];
    do {
      page = await listRegions(state, page.at(-1) ?? null, regionsPerPage);
      tier.mustBeOpen();
      for (const region of page) add(state, region);
      if (found.size > 2 * rankedMax) found = new Map(ranked(found, isFirst).map((one) => [one.id, one]));
    } while (page.length === regionsPerPage);
  }
  return ranked(found, isFirst);
}

export function segmentsOf(region: Region | null): Set<SegmentId> {
  return new Set(region?.extents.flatMap(({ source }) => (source.kind === "chunk" ? source.segment : [])));
}
