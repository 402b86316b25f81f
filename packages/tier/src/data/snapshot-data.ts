/**
 * Finds the segments of this node that only old snapshots use, and counts what snapshots have in
 * the bucket only (docs/internals/tier.md#old-snapshots).
 *
 * A pass reads the versions of regions and no live file. A segment counts the bytes of all extents
 * that point into it. When old versions explain all of them, nothing else uses it. A wrong answer
 * costs a download and no data, because the evictor never frees the last copy.
 */
import { pause } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { extentsNotIn, listRegionVersions, live, regionKey } from "@cfs/namespace";
import type { KvState, ListedRegion, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { snapshotAgeOf } from "../bucket/catalog.ts";
import type { TierContext } from "../tier-context.ts";

export interface SnapshotTimes {
  /** By cut, since 1970. */
  readonly timesMs: ReadonlyMap<number, number>;
  /** This snapshot and all before it are older than the setting; 0 for none. */
  readonly lastOldCut: number;
}

/** What snapshots have in the bucket and not on the drives. */
export interface BucketShare {
  /** Stored bytes in the segments that no live file uses. */
  readonly totalBytes: number;
  /** By cut: bytes of its files that the live files do not have any more. */
  readonly cutBytes: readonly (readonly [cut: number, bytes: number])[];
}

/** Bytes of the extents that point into one segment. */
interface Use {
  versionBytes: number;
  oldBytes: number;
}

interface Count {
  /** Of the state that was counted; empty while segments have to leave. */
  mark: string;
  totalBytes: number;
  readonly cutBytes: Map<number, number>;
}

export interface OldSegment {
  readonly id: SegmentId;
  readonly extentBytes: number;
}

const versionsPerPage = 128;
/** Passes take at most this share of the time. */
const passShare = 1 / 50;

export async function snapshotTimes({ engine, nowMs, settings }: TierContext): Promise<SnapshotTimes> {
  // Without a kept cut the coordinator may be of a release that has no snapshots.
  const all = engine.shards.list.some(({ state }) => state.versions.newest > 0) ? await engine.snapshots.list() : [];
  const ageMs = snapshotAgeOf(settings.options) || Number.POSITIVE_INFINITY;
  const firstYoung = all.findIndex(({ timeMs }) => nowMs - timeMs < ageMs);
  const lastOldCut = (firstYoung < 0 ? all.at(-1) : all[firstYoung - 1])?.cut ?? 0;
  return { timesMs: new Map(all.map(({ cut, timeMs }) => [cut, timeMs])), lastOldCut };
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

/** It changes when a clone or a restore shares the segment. */
export function extentBytesOf({ chunks }: Segment): number {
  return chunks.reduce((sum, { extentBytes }) => sum + extentBytes, 0);
}

export function sumOfShares(all: readonly BucketShare[]): BucketShare {
  const sums = new Map<number, number>();
  for (const [cut, bytes] of all.flatMap(({ cutBytes }) => cutBytes)) sums.set(cut, (sums.get(cut) ?? 0) + bytes);
  return { totalBytes: all.reduce((sum, { totalBytes }) => sum + totalBytes, 0), cutBytes: [...sums] };
}

export class SnapshotData {
  readonly #tier: TierContext;
  readonly #segmentsMax: number;
  #counts = new Map<Shard, Count>();
  #nextMs = 0;
  /** On the drives at the last pass. The evictor takes them from the end. */
  old: OldSegment[] = [];

  /** A pass keeps about `segmentsMax` segments in memory, and reads a shard again for more. */
  constructor(tier: TierContext, segmentsMax = 100_000) {
    this.#tier = tier;
    this.#segmentsMax = segmentsMax;
  }

  beginRoster(): void {
    this.#counts = this.#tier.engine.shards.carry(this.#counts);
  }

  /** As of the last pass. */
  get share(): BucketShare {
    return sumOfShares([...this.#counts.values()].map(({ totalBytes, cutBytes }) => ({ totalBytes, cutBytes: [...cutBytes] })));
  }

  /** A step of the worker. */
  async passIfDue(): Promise<void> {
    const { clock } = this.#tier;
    const beganMs = clock.monotonicMs();
    if (beganMs < this.#nextMs) return;
    await this.pass();
    this.#nextMs = beganMs + (clock.monotonicMs() - beganMs) / passShare;
  }

  async pass(): Promise<void> {
    const { lastOldCut } = await snapshotTimes(this.#tier);
    const old: OldSegment[] = [];
    for (const shard of this.#tier.engine.shards.list) {
      const mark = `${shard.appliedIndex} ${lastOldCut}`;
      if (shard.state.versions.newest === 0) this.#counts.delete(shard);
      else if (this.#counts.get(shard)?.mark !== mark) {
        const count = await this.#count(shard.state, mark, lastOldCut, old);
        shard.mustLead();
        this.#counts.set(shard, count);
      }
    }
    this.old = old;
  }

  async #count(state: KvState, mark: string, lastOldCut: number, old: OldSegment[]): Promise<Count> {
    const count: Count = { mark, totalBytes: 0, cutBytes: new Map() };
    for (let firstId = 0; firstId < Number.POSITIVE_INFINITY;) {
      const { uses, endId } = await this.#uses(state, lastOldCut, firstId, firstId === 0 ? count.cutBytes : null);
      let lookCount = 0;
      for (const [id, { versionBytes, oldBytes }] of uses) {
        if (++lookCount % versionsPerPage === 0) await pause(this.#tier.clock, 0);
        const segment = state.segment(id);
        if (segment === null || extentBytesOf(segment) !== versionBytes) continue;
        if (isOnlyInBucket(segment)) count.totalBytes += segment.liveBytes;
        if (segment.places.length === 0 || oldBytes !== versionBytes) continue;
        count.mark = "";
        if (old.length < this.#segmentsMax) old.push({ id, extentBytes: oldBytes });
      }
      firstId = endId;
    }
    return count;
  }

  /** Complete for the segments from `firstId` to before `endId`. */
  async #uses(
    state: KvState,
    lastOldCut: number,
    firstId: number,
    cutBytes: Map<number, number> | null,
  ): Promise<{ uses: Map<SegmentId, Use>; endId: number }> {
    const uses = new Map<SegmentId, Use>();
    let [page, endId]: [readonly ListedRegion[], number] = [[], Number.POSITIVE_INFINITY];
    do {
      this.#tier.mustBeOpen();
      page = await listRegionVersions(state, page.at(-1) ?? null, versionsPerPage);
      for (const version of page) {
        const cuts = cutsShowing(state, version);
        const isOld = (cuts.at(-1) ?? Number.POSITIVE_INFINITY) <= lastOldCut;
        for (const { source, lengthBytes } of version.region.extents) {
          if (source.kind !== "chunk" || source.segment < firstId || source.segment >= endId) continue;
          const { versionBytes = 0, oldBytes = 0 } = uses.get(source.segment) ?? {};
          uses.set(source.segment, { versionBytes: versionBytes + lengthBytes, oldBytes: oldBytes + (isOld ? lengthBytes : 0) });
        }
        const bytes = cutBytes === null ? 0 : bytesOnlyInBucket(state, version);
        if (bytes > 0) for (const cut of cuts) cutBytes?.set(cut, (cutBytes.get(cut) ?? 0) + bytes);
      }
      if (uses.size > this.#segmentsMax) endId = dropUpperHalf(uses);
    } while (page.length === versionsPerPage);
    return { uses, endId };
  }
}

function isOnlyInBucket(segment: Segment | null): boolean {
  return segment?.copy !== undefined && segment.places.length === 0;
}

function bytesOnlyInBucket(state: KvState, { ino, index, region }: ListedRegion): number {
  return extentsNotIn(region.extents, state.region(ino, index) ?? { extents: [] })
    .filter(({ source }) => source.kind === "chunk" && isOnlyInBucket(state.segment(source.segment)))
    .reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}

/** Returns the lowest number that it has dropped. */
function dropUpperHalf(uses: Map<SegmentId, Use>): number {
  const upper = [...uses.keys()].sort((one, other) => one - other).slice(Math.floor(uses.size / 2));
  for (const id of upper) uses.delete(id);
  return upper[0] as SegmentId;
}
