/**
 * The users of a segment, and its age: the time since any of its files was changed or read. For a
 * version it is the time since its newest snapshot.
 */
import type { SegmentId } from "@cfs/core";
import { live, regionKey, versionsOfRegion } from "@cfs/namespace";
import type { KvState, ListedRegion, Region, Segment } from "@cfs/namespace";
import { snapshotAgeOf } from "../bucket/catalog.ts";
import type { TierContext } from "../tier-context.ts";

export interface SnapshotTimes {
  /** By cut, since 1970. */
  readonly timesMs: ReadonlyMap<number, number>;
  /** This snapshot and all before it are older than the setting; 0 for none. */
  readonly lastOldCut: number;
  readonly nowMs: number;
}

export interface AgedSegment {
  readonly id: SegmentId;
  readonly ageMs: number;
  readonly sizeBytes: number;
  /** An old snapshot may show a part of it. */
  readonly isInOldSnapshot: boolean;
}

/** So many users of a segment with many clones decide its age. */
const usersMax = 1_024;

export async function snapshotTimes({ engine, nowMs, settings }: TierContext): Promise<SnapshotTimes> {
  // Without a kept cut the coordinator may be of a release that has no snapshots.
  const all = engine.shards.list.some(({ state }) => state.versions.newest > 0) ? await engine.snapshots.list() : [];
  const ageMs = snapshotAgeOf(settings.options) || Number.POSITIVE_INFINITY;
  const firstYoung = all.findIndex(({ timeMs }) => nowMs - timeMs < ageMs);
  const lastOldCut = (firstYoung < 0 ? all.at(-1) : all[firstYoung - 1])?.cut ?? 0;
  return { timesMs: new Map(all.map(({ cut, timeMs }) => [cut, timeMs])), lastOldCut, nowMs };
}

/** The kept cuts whose views read this region or version, in ascending order. */
export function cutsShowing(state: KvState, { ino, index, cut }: Omit<ListedRegion, "region">): number[] {
  const { versions } = state;
  if (versions.newest === 0) return [];
  const key = regionKey(ino, index);
  if (cut !== live) return versions.cutsOf({ cut, key });
  const changedAfter = Math.max(versions.marksOf(key).at(-1)?.cut ?? 0, state.inode(ino)?.born ?? 0);
  return versions.mayShow(ino) ? versions.cuts.kept.filter((kept) => kept > changedAfter) : [];
}

export function segmentsOf(region: Region | null): Set<SegmentId> {
  return new Set(region?.extents.flatMap(({ source }) => (source.kind === "chunk" ? source.segment : [])));
}

export function bytesIn({ extents }: Region, id: SegmentId): number {
  return extents.reduce((sum, { source, lengthBytes }) => sum + (source.kind === "chunk" && source.segment === id ? lengthBytes : 0), 0);
}

/** The regions and versions that point into the segment, in a shard that has its references. */
export async function* usersOf(state: KvState, { id, isShared, isIndexed }: Segment): AsyncGenerator<ListedRegion, void> {
  const { references } = state;
  for await (const page of isShared || isIndexed === true ? references.usersOf(id) : [references.homesOf(id)])
    for (const { ino, index } of page)
      for (const { cut, region } of [{ cut: live, region: state.region(ino, index) }, ...versionsOfRegion(state, ino, index, "chunk")])
        if (region !== null && bytesIn(region, id) > 0) yield { ino, index, cut, region };
}

/**
 * What is `known` of the segment, with one more user. Data that is about to be freed adds nothing.
 */
export function withUser(
  state: KvState,
  user: ListedRegion,
  known: AgedSegment,
  { timesMs, lastOldCut, nowMs }: SnapshotTimes,
): AgedSegment {
  const cuts = cutsShowing(state, user);
  const inode = user.cut === live ? state.inode(user.ino) : null;
  if (user.cut === live ? inode === null : cuts.length === 0) return known;
  // A program can set the time of access, also to the future.
  const usedMs = inode && 1000 * Math.max(inode.ctimeSec, inode.atimeSec * 1000 <= nowMs ? inode.atimeSec : 0);
  const ageMs = Math.min(known.ageMs, Math.max(1, nowMs - (usedMs ?? timesMs.get(cuts.at(-1) ?? 0) ?? nowMs)));
  return { ...known, ageMs, isInOldSnapshot: known.isInOldSnapshot || (cuts[0] ?? Number.POSITIVE_INFINITY) <= lastOldCut };
}

/** `usedMs` is a later use than the inodes show, or 0. */
export function withoutUsers({ id, segmentBytes }: Segment, usedMs: number, { nowMs }: SnapshotTimes): AgedSegment {
  return { id, sizeBytes: segmentBytes, ageMs: Math.max(1, nowMs - usedMs), isInOldSnapshot: false };
}

/** Null if nothing uses it that will stay. */
export async function ageOf(state: KvState, segment: Segment, usedMs: number, times: SnapshotTimes): Promise<AgedSegment | null> {
  const unused = withoutUsers(segment, usedMs, times);
  let [aged, count] = [unused, 0];
  for await (const user of usersOf(state, segment)) {
    aged = withUser(state, user, aged, times);
    if (aged !== unused && ++count === usersMax) break;
  }
  return aged === unused ? null : aged;
}

/** The oldest and largest first. */
export function byWeight(one: AgedSegment, other: AgedSegment): number {
  return other.ageMs * other.sizeBytes - one.ageMs * one.sizeBytes;
}
