/**
 * Finds the segments of this node that only old snapshots use, and counts what snapshots have in
 * the bucket only (docs/internals/tier.md#old-snapshots).
 *
 * A segment counts the bytes of all extents that point into it. When old versions explain all of
 * them, nothing else uses it. A wrong answer costs a download and no data, because the evictor
 * never frees the last copy.
 *
 * The versions of a snapshot are read once, when it gets old. A count over all versions follows
 * changes at a fixed rate. It also finds what has become unused in other ways.
 */
import type { InodeNumber, SegmentId } from "@cfs/core";
import { extentsNotIn, listRegionVersions, listVersions, live, parseRegionKey, regionKey, regionOf } from "@cfs/namespace";
import type { KvState, ListedRegion, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { TierContext } from "../tier-context.ts";
import { Bookmarks } from "./bookmarks.ts";
import { bytesIn, cutsShowing, segmentsOf, snapshotTimes, usersOf } from "./segment-ages.ts";

/** What snapshots have in the bucket and not on the drives. */
export interface BucketShare {
  /** Stored bytes in the segments that no live file uses. */
  readonly totalBytes: number;
  /** By cut: bytes of its files that the live files do not have any more. */
  readonly cutBytes: readonly (readonly [cut: number, bytes: number])[];
}

export interface OldSegment {
  readonly id: SegmentId;
  readonly extentBytes: number;
}

/** The count of one shard, as far as it has come. */
interface Count {
  /** A hash of what it depends on, from its start. */
  mark: number;
  totalBytes: number;
  readonly cutBytes: Map<number, number>;
}

const versionsPerPage = 128;
/** The count reads so many versions at once, and then so many each second. */
const [burstCount, countPerSecond] = [16_384, 32];
/** Segments whose versions the count has seen in part. Those of one segment are mostly near. */
const openMax = 32_768;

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
  /** The last version of an old snapshot that was read. */
  readonly #aged: Bookmarks;
  /** The last version of the count that runs, and that count. */
  readonly #counting: Bookmarks;
  readonly #counted: Bookmarks;
  /** Of one shard: bytes of the extents that point into a segment. */
  readonly #open = new Map<SegmentId, { versionBytes: number; oldBytes: number }>();
  #credit = { count: burstCount, atMs: 0 };
  /** The shard whose count comes next. */
  #nextId = 0;
  /** On the drives when they were found. The evictor takes them from the end. */
  old: OldSegment[] = [];

  /** The search waits while the evictor has `segmentsMax` segments to do. */
  constructor(tier: TierContext, segmentsMax = 4_096) {
    this.#tier = tier;
    this.#segmentsMax = segmentsMax;
    this.#aged = new Bookmarks(tier, "aged");
    this.#counting = new Bookmarks(tier, "counting");
    this.#counted = new Bookmarks(tier, "counted");
  }

  get #shards(): Shard[] {
    return this.#tier.engine.shards.list.filter(({ state }) => state.versions.newest > 0);
  }

  /** As of the last count of each shard. */
  get share(): BucketShare {
    const counts = this.#shards.map((shard) => countOf(this.#counted.of(shard)));
    return sumOfShares(counts.map(({ totalBytes, cutBytes }) => ({ totalBytes, cutBytes: [...cutBytes] })));
  }

  get #isFull(): boolean {
    return this.old.length >= this.#segmentsMax;
  }

  /** A step of the worker. */
  async pass(): Promise<void> {
    const { clock, isListed } = this.#tier;
    const shards = this.#shards;
    if (shards.length === 0) return;
    const { lastOldCut } = await snapshotTimes(this.#tier);
    const atMs = clock.monotonicMs();
    this.#credit = { atMs, count: Math.min(burstCount, this.#credit.count + ((atMs - this.#credit.atMs) * countPerSecond) / 1000) };
    for (const shard of isListed ? shards : []) while (!this.#isFull && (await this.#readAged(shard, lastOldCut)));
    const first = Math.max(
      0,
      shards.findIndex(({ id }) => id >= this.#nextId),
    );
    for (const shard of [...shards.slice(first), ...shards.slice(0, first)]) {
      this.#nextId = shard.id;
      const mark = markOf(shard.state, lastOldCut);
      for (let isDue = this.#counting.of(shard).length > 0 || this.#counted.of(shard)[0] !== mark; isDue;) {
        if (this.#isFull || this.#credit.count <= 0) return;
        isDue = await this.#count(shard, mark, lastOldCut);
      }
    }
  }

  #addOld(segment: Segment): void {
    if (!this.old.some(({ id }) => id === segment.id)) this.old.push({ id: segment.id, extentBytes: extentBytesOf(segment) });
  }

  /** One page. False when no old snapshot has more. */
  async #readAged(shard: Shard, lastOldCut: number): Promise<boolean> {
    const { state } = shard;
    const [cut = 1, ino = 0, index = 0] = this.#aged.of(shard);
    if (cut > lastOldCut) return false;
    this.#tier.mustBeOpen();
    const after = { cut, key: regionKey(ino as InodeNumber, index) };
    const page = await listVersions(state, { begin: cut, end: lastOldCut + 1 }, after, versionsPerPage);
    let next = [lastOldCut + 1];
    for (const version of page) {
      const place = version.key.startsWith("E") ? parseRegionKey(version.key) : null;
      for (const id of segmentsOf(place && regionOf(state.versions.at(version.cut, version.key) ?? "absent"))) {
        const segment = state.segment(id);
        if (segment !== null && segment.places.length > 0 && (await isOnlyOld(state, segment, lastOldCut))) this.#addOld(segment);
      }
      if (version !== page[versionsPerPage - 1] && !this.#isFull) continue;
      // The next page leaves out the versions of other records.
      next = place === null ? [version.cut + Number(version.key > "E")] : [version.cut, place.ino, place.index];
      break;
    }
    await this.#aged.set(shard, next, page.length);
    return true;
  }

  /** One page. False when the count has ended. */
  async #count(shard: Shard, mark: number, lastOldCut: number): Promise<boolean> {
    const { state } = shard;
    const [ino = 0, index = 0, cut = 0, ...numbers] = this.#counting.of(shard);
    const count = countOf(ino === 0 ? [mark] : numbers);
    if (ino === 0) this.#open.clear();
    this.#tier.mustBeOpen();
    const page = await listRegionVersions(state, ino === 0 ? null : { ino: ino as InodeNumber, index, cut }, versionsPerPage);
    const last = page.find((version, at) => {
      this.#countVersion(state, version, lastOldCut, count);
      return this.#isFull || at === versionsPerPage - 1;
    });
    // A short count is cheaper to repeat than to store.
    const worth = ino === 0 ? 0 : last === undefined ? Infinity : versionsPerPage / 16;
    if (last === undefined) await this.#counted.set(shard, numbersOf(count), worth);
    await this.#counting.set(shard, last === undefined ? [] : [last.ino, last.index, last.cut, ...numbersOf(count)], worth);
    return last !== undefined;
  }

  #countVersion(state: KvState, version: ListedRegion, lastOldCut: number, count: Count): void {
    const cuts = cutsShowing(state, version);
    const isOld = (cuts.at(-1) ?? Number.POSITIVE_INFINITY) <= lastOldCut;
    const bytes = bytesOnlyInBucket(state, version);
    this.#credit.count--;
    if (bytes > 0) for (const cut of cuts) count.cutBytes.set(cut, (count.cutBytes.get(cut) ?? 0) + bytes);
    for (const { source, lengthBytes } of version.region.extents) {
      const segment = source.kind === "chunk" ? state.segment(source.segment) : null;
      if (segment === null) continue;
      const use = this.#open.get(segment.id) ?? { versionBytes: 0, oldBytes: 0 };
      use.versionBytes += lengthBytes;
      use.oldBytes += isOld ? lengthBytes : 0;
      this.#open.delete(segment.id);
      if (use.versionBytes !== extentBytesOf(segment)) this.#open.set(segment.id, use);
      else if (isOnlyInBucket(segment)) count.totalBytes += segment.liveBytes;
      else if (segment.places.length > 0 && use.oldBytes === use.versionBytes) {
        this.#addOld(segment);
        // The evictor may leave it for now, so another count follows.
        count.mark = 0;
      }
    }
    for (const id of this.#open.size > openMax ? [...this.#open.keys()].slice(0, openMax / 2) : []) this.#open.delete(id);
  }

  /** Work that the count has found pays for more of it. */
  noteEvicted(count: number): void {
    this.#credit.count += 4 * count;
  }
}

/** Never 0. */
function markOf(state: KvState, lastOldCut: number): number {
  const { segments, segmentLiveBytes, fragmentBytes, allocatedBytes } = state.usage();
  const { kept, dropped } = state.versions.cuts;
  const facts = [lastOldCut, kept.length, state.versions.newest, dropped.length, segments, segmentLiveBytes, fragmentBytes, allocatedBytes];
  const prime = 2 ** 31 - 1;
  return 1 + facts.reduce((hash, fact) => (hash * 1_000_003 + (fact % prime)) % prime, 0);
}

function countOf([mark = 0, totalBytes = 0, ...pairs]: readonly number[]): Count {
  return { mark, totalBytes, cutBytes: new Map(pairs.flatMap((cut, at) => (at % 2 === 0 ? [[cut, pairs[at + 1] ?? 0] as const] : []))) };
}

function numbersOf({ mark, totalBytes, cutBytes }: Count): number[] {
  return [mark, totalBytes, ...[...cutBytes].flat()];
}

async function isOnlyOld(state: KvState, segment: Segment, lastOldCut: number): Promise<boolean> {
  let oldBytes = 0;
  for await (const user of usersOf(state, segment)) {
    if (user.cut === live || (cutsShowing(state, user).at(-1) ?? Number.POSITIVE_INFINITY) > lastOldCut) return false;
    oldBytes += bytesIn(user.region, segment.id);
  }
  return oldBytes === extentBytesOf(segment);
}

function isOnlyInBucket(segment: Segment | null): boolean {
  return segment?.copy !== undefined && segment.places.length === 0;
}

function bytesOnlyInBucket(state: KvState, { ino, index, region }: ListedRegion): number {
  return extentsNotIn(region.extents, state.region(ino, index) ?? { extents: [] })
    .filter(({ source }) => source.kind === "chunk" && isOnlyInBucket(state.segment(source.segment)))
    .reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}
