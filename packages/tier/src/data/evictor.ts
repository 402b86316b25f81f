/**
 * Decides which segments of this node's shards leave the drives, and in tiered mode which ones are
 * old enough for the bucket.
 *
 * Invariant: a segment loses its fragments only if the store has confirmed its blob, still has that
 * blob now, and still belongs to this cluster.
 */
import { assert, inParallel, pause, slicesOf } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { isCacheOnly } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { blobKey, sealedBytesOf } from "../bucket/blob.ts";
import type { Bucket } from "../bucket/bucket.ts";
import { snapshotAgeOf } from "../bucket/catalog.ts";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";
import { rankSegments } from "./segment-ages.ts";
import type { AgedSegment } from "./segment-ages.ts";
import { extentBytesOf, SnapshotData } from "./snapshot-data.ts";
import type { OldSegment } from "./snapshot-data.ts";
import type { Uploader } from "./uploader.ts";

/** Reads that are under way may use the old places for so long. */
const freeDelayMs = 2_000;
const batchBytesMax = 4 * 2 ** 30;
const uploadBatchBytesMax = 256 << 20;
const usesMax = 100_000;
/** A scan takes at most this share of the time. */
const scanShare = 1 / 10;
/** Full drives wait no longer for the policies of new segments. */
const policyWaitMs = 4_000;

/** What a reader of an old snapshot has fetched stays for so long, or for the snapshots' age. */
const fetchedStayMs = 3_600_000;
const oldSegmentsPerRound = 128;

/** What `user.cfs.tier` means for the segments of a node. */
export interface Policies {
  readonly pinned: ReadonlySet<SegmentId>;
  readonly forced: ReadonlySet<SegmentId>;
  /** By shard: the first segment that is newer than these lists. */
  readonly firstNew: ReadonlyMap<Shard, number>;
  readonly atMs: number;
}

export class Evictor {
  readonly #tier: TierContext;
  readonly #uploader: Uploader;
  readonly #damaged = new Set<SegmentId>();
  readonly #usedMs = new Map<SegmentId, number>();
  /** The next one is the last. */
  #queue: AgedSegment[] = [];
  #forced: SegmentId[] = [];
  #policies: Policies | null = null;
  #nextRankMs = 0;
  #nextAgingMs = 0;
  #isEvicting = false;
  #lastCensus: object | null = null;
  /** The last look found nothing that could ever be evicted. */
  isExhausted = false;
  readonly snapshots: SnapshotData;

  constructor(tier: TierContext, uploader: Uploader) {
    this.#tier = tier;
    this.#uploader = uploader;
    this.snapshots = new SnapshotData(tier);
  }

  follow(policies: Policies): void {
    this.#policies = policies;
    this.#forced = [...policies.forced];
  }

  /** The policies lack the shards that have come, so nothing is evicted before the next ones. */
  beginRoster(): void {
    this.#policies = null;
    this.#nextRankMs = 0;
    this.snapshots.beginRoster();
  }

  isForced(id: SegmentId): boolean {
    return this.#policies?.forced.has(id) === true && !this.#policies.pinned.has(id);
  }

  /** The drives could not answer a read of the segment, and the bucket could. */
  noteDamage(id: SegmentId): void {
    if (this.#damaged.size < usesMax) this.#damaged.add(id);
  }

  noteUse(id: SegmentId): void {
    this.#usedMs.delete(id);
    this.#usedMs.set(id, this.#tier.nowMs);
    if (this.#usedMs.size > usesMax) this.#usedMs.delete(this.#usedMs.keys().next().value as SegmentId);
  }

  async round(): Promise<void> {
    const tier = this.#tier;
    if (!tier.isActive || this.#policies === null) return;
    this.#isEvicting = tier.fullness > (this.#isEvicting ? fullness.evictionEnds : fullness.evictionBegins);
    if (this.#isEvicting) await this.#evict(await this.#choose());
    else [this.#queue, this.isExhausted] = [[], false];
    const forced = this.#forced;
    const next = forced.slice(-2_048);
    await this.#evict(next.filter((id) => this.isForced(id)));
    forced.length -= next.length;
    await this.#evictOldSnapshots();
    if (tier.settings.options.mode === "tiered") await this.#uploadOld();
    await this.#giveUpBroken();
  }

  /** The next pass over the versions finds again what stays now. */
  async #evictOldSnapshots(): Promise<void> {
    const { nowMs, settings } = this.#tier;
    const ageMs = snapshotAgeOf(settings.options);
    const isIdle = (id: SegmentId): boolean => nowMs - (this.#usedMs.get(id) ?? 0) >= Math.min(ageMs, fetchedStayMs);
    const due = new Map<SegmentId, number>();
    for (const { old } = this.snapshots; old.length > 0 && due.size < oldSegmentsPerRound;) {
      const { id, extentBytes } = old.pop() as OldSegment;
      if (ageMs > 0 && isIdle(id)) due.set(id, extentBytes);
    }
    await this.#evict([...due.keys()], (segment) => extentBytesOf(segment) === due.get(segment.id) && this.#mayEvict(segment));
  }

  /** A segment that has lost too many fragments is whole again as an evicted one. */
  async #giveUpBroken(): Promise<void> {
    const { others, shards } = this.#tier.engine;
    const { healer } = this.#tier.engine.work;
    const { census } = healer;
    const damaged = others.isAnyAway ? [] : [...this.#damaged];
    this.#damaged.clear();
    await this.#evict(damaged, ({ copy, places }) => copy !== undefined && places.length > 0);
    if (census.unreadableBytes === 0 || census === this.#lastCensus || others.isAnyAway) return;
    const ids: SegmentId[] = [];
    for await (const segment of shards.segments()) if (isBroken(this.#tier, segment)) ids.push(segment.id);
    for (const slice of slicesOf(ids, 2_048)) await this.#evict(slice, (segment) => isBroken(this.#tier, segment));
    this.#lastCensus = census;
  }

  #mayEvict(segment: Segment): boolean {
    const { id, places, liveBytes, copy } = segment;
    const tier = this.#tier;
    if (this.#policies === null || isCacheOnly(segment) || places.length === 0 || liveBytes === 0) return false;
    // In cache mode the next set uploads it.
    if (copy === undefined && tier.settings.options.mode === "cache") return false;
    const { pinned, firstNew, atMs } = this.#policies;
    const isUrgent = tier.fullness >= fullness.writeThrough && tier.clock.monotonicMs() - atMs > policyWaitMs;
    return !pinned.has(id) && (isUrgent || id < (firstNew.get(tier.engine.shards.ofSegment(id)) ?? 0));
  }

  async #choose(): Promise<SegmentId[]> {
    const { engine, clock } = this.#tier;
    const beganMs = clock.monotonicMs();
    if (beganMs >= this.#nextRankMs) {
      this.#queue = (await rankSegments(this.#tier, this.#usedMs, ({ id }) => this.#policies?.pinned.has(id) !== true)).reverse();
      this.isExhausted = this.#queue.length === 0;
      this.#nextRankMs = beganMs + (clock.monotonicMs() - beganMs) / scanShare;
    }
    // All nodes see the same drives, and each one evicts its share.
    const excessBytes = (this.#tier.fullness - fullness.evictionEnds) * this.#tier.capacityBytes;
    let [leftBytes, uploadBytes] = [Math.min(batchBytesMax, excessBytes / engine.shards.team.present.length), 0];
    const ids: SegmentId[] = [];
    while (leftBytes > 0 && uploadBytes < uploadBatchBytesMax && this.#queue.length > 0) {
      const { id } = this.#queue.pop() as AgedSegment;
      const segment = engine.shards.hasSegment(id) ? engine.shards.segment(id) : null;
      if (segment === null || !this.#mayEvict(segment)) continue;
      ids.push(segment.id);
      leftBytes -= segment.segmentBytes;
      if (segment.copy === undefined) uploadBytes += segment.segmentBytes;
    }
    return ids;
  }

  async #evict(ids: readonly SegmentId[], isDue = (segment: Segment): boolean => this.#mayEvict(segment)): Promise<void> {
    const tier = this.#tier;
    const { segments, capacity } = tier.engine;
    const shards = tier.engine.shards.pinned;
    const due = (): Segment[] =>
      ids
        .filter((id) => shards.hasSegment(id))
        .flatMap((id) => shards.segment(id) ?? [])
        .filter(isDue);
    if (due().length === 0) return;
    await this.#upload(due().flatMap(({ id, copy }) => (copy === undefined ? id : [])));
    const checked = due();
    const lost = await absentCopies(tier.bucket, checked);
    // The upload may have waited for hours, and a new owner deletes the blobs of this cluster.
    await tier.mustOwn();
    shards.team.mustLast();
    await forgetCopies(tier, lost);
    tier.mustBeActive();
    const found = new Set(checked.map(({ id }) => id));
    for (const { id } of lost) found.delete(id);
    const leaving = due().filter(({ id }) => found.has(id));
    await tier.commit(
      leaving.flatMap(({ id, copy }) => (copy === undefined ? [] : { kind: "evict" as const, segment: id, blob: copy.blob })),
      shards,
    );
    const evicted = leaving.filter(({ id, generation }) => {
      const now = shards.segment(id);
      if (now?.places.length === 0 && now.liveBytes > 0) assert(now.copy !== undefined, "data leaves the drives only with a copy");
      return now === null || now.places.length === 0 || now.generation > generation;
    });
    // The next sweep frees what is left when a tenure ends.
    for (let waitedMs = 0; waitedMs < freeDelayMs && !tier.isClosed; waitedMs += 100) await pause(tier.clock, 100);
    await inParallel(evicted, 8, async (segment) => (tier.isClosed ? undefined : segments.freeAll(segment)));
    if (!tier.isClosed) await capacity.refresh();
  }

  async #upload(ids: readonly SegmentId[]): Promise<void> {
    await this.#uploader.upload(ids, { check: () => this.#tier.mustBeActive() });
  }

  async #uploadOld(): Promise<void> {
    const { clock, settings } = this.#tier;
    const beganMs = clock.monotonicMs();
    if (beganMs < this.#nextAgingMs) return;
    // The bucket gets all of an old snapshot, also what it shares with files in use.
    const isDue = ({ ageMs, isInOldSnapshot }: AgedSegment): boolean => isInOldSnapshot || ageMs >= settings.options.ageMs;
    const all = await rankSegments(this.#tier, this.#usedMs, ({ copy }) => copy === undefined, isDue);
    this.#nextAgingMs = beganMs + Math.max(settings.options.intervalMs, (10 * (clock.monotonicMs() - beganMs)) / scanShare);
    for (const slice of slicesOf(all.filter(isDue), 128)) {
      await this.#upload(slice.map(({ id }) => id));
      if (this.#tier.fullness > fullness.evictionBegins) return;
    }
  }
}

/** The segment has a copy, and too few of its fragments are on drives that answer. */
export function isBroken({ engine }: TierContext, segment: Segment): boolean {
  return segment.copy !== undefined && segment.places.length > 0 && engine.segments.planner.tolerance(segment).drives < 0;
}

/** The segments whose blobs are missing, or end too early. */
export async function absentCopies(bucket: Bucket, segments: readonly Segment[]): Promise<Segment[]> {
  const absent: Segment[] = [];
  await inParallel(
    Map.groupBy(segments, ({ copy }) => copy?.blob),
    8,
    async ([blob, own]) => {
      const endBytes = own.reduce((most, segment) => Math.max(most, endOfCopy(segment)), 0);
      if (blob !== undefined && !(await bucket.has(blobKey(blob), endBytes))) absent.push(...own);
    },
  );
  return absent;
}

export function endOfCopy(segment: Segment): number {
  return (segment.copy?.offsetBytes ?? 0) + sealedBytesOf(segment);
}

/** Segments that are on the drives are uploaded again. The state keeps the copies of the others. */
export function forgetCopies(tier: TierContext, segments: readonly Pick<Segment, "id">[]): Promise<void> {
  return tier.commit(segments.map(({ id }) => ({ kind: "copy", segment: id, copy: null })));
}
