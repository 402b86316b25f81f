/**
 * The evictor's work while some shard of the node lacks its lists or references: under the rules of
 * an earlier release, and during the first pass. It walks over all regions, and follows the
 * policies that the coordinator has sent (policy-walk.ts).
 */
import { slicesOf } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { listRegions, skipDamaged, soundSegment } from "@cfs/namespace";
import type { KvState, ListedRegion, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { isAged } from "../data/choice.ts";
import type { Choice, SegmentWork } from "../data/choice.ts";
import { byWeight, segmentsOf, snapshotTimes, withoutUsers, withUser } from "../data/segment-ages.ts";
import type { AgedSegment } from "../data/segment-ages.ts";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";

/** What `user.cfs.tier` means for the segments of a node. */
export interface Policies {
  readonly pinned: ReadonlySet<SegmentId>;
  readonly forced: ReadonlySet<SegmentId>;
  /** By shard: the first segment that is newer than these lists. */
  readonly firstNew: ReadonlyMap<Shard, number>;
  readonly atMs: number;
}

const rankedMax = 100_000;
const regionsPerPage = 500;
/** A scan takes at most this share of the time. */
const scanShare = 1 / 10;
/** Full drives wait no longer for the policies of new segments. */
const policyWaitMs = 4_000;

export class WalkedChoice implements Choice {
  readonly #tier: TierContext;
  readonly #usedMs: ReadonlyMap<SegmentId, number>;
  #policies: Policies;
  #forced: SegmentId[] = [];
  #nextRankMs = 0;
  #nextAgingMs = 0;
  ranked: AgedSegment[] = [];
  isExhausted = false;

  constructor(tier: TierContext, usedMs: ReadonlyMap<SegmentId, number>, policies: Policies) {
    this.#tier = tier;
    this.#usedMs = usedMs;
    this.#policies = policies;
  }

  follow(policies: Policies): void {
    this.#policies = policies;
    this.#forced = [...policies.forced];
  }

  async rank(): Promise<void> {
    const { clock } = this.#tier;
    const beganMs = clock.monotonicMs();
    if (beganMs < this.#nextRankMs) return;
    this.ranked = (await rankSegments(this.#tier, this.#usedMs, ({ id }) => !this.#policies.pinned.has(id))).reverse();
    this.isExhausted = this.ranked.length === 0;
    this.#nextRankMs = beganMs + (clock.monotonicMs() - beganMs) / scanShare;
  }

  async unpinned(ids: readonly SegmentId[]): Promise<SegmentId[]> {
    const tier = this.#tier;
    const { pinned, firstNew, atMs } = this.#policies;
    const isUrgent = tier.fullness >= fullness.writeThrough && tier.clock.monotonicMs() - atMs > policyWaitMs;
    return ids.filter((id) => !pinned.has(id) && (isUrgent || id < (firstNew.get(tier.engine.shards.ofSegment(id)) ?? 0)));
  }

  async isForced(id: SegmentId): Promise<boolean> {
    return this.#policies.forced.has(id) && !this.#policies.pinned.has(id);
  }

  async withForced(evict: SegmentWork): Promise<void> {
    const forced = this.#forced;
    const next = forced.slice(-2_048);
    await evict(next.filter((id) => !this.#policies.pinned.has(id)));
    forced.length -= next.length;
  }

  async withAged(upload: SegmentWork): Promise<void> {
    const { clock, settings } = this.#tier;
    const beganMs = clock.monotonicMs();
    if (beganMs < this.#nextAgingMs) return;
    const isDue = (one: AgedSegment): boolean => isAged(one, settings.options);
    const all = await rankSegments(this.#tier, this.#usedMs, ({ copy }) => copy === undefined, isDue);
    this.#nextAgingMs = beganMs + Math.max(settings.options.intervalMs, (10 * (clock.monotonicMs() - beganMs)) / scanShare);
    for (const slice of slicesOf(all.filter(isDue), 128)) {
      await upload(slice.map(({ id }) => id));
      if (this.#tier.fullness > fullness.evictionBegins) return;
    }
  }
}

/** After `isFirst`, the oldest and largest come first. */
export async function rankSegments(
  tier: TierContext,
  usedMs: ReadonlyMap<SegmentId, number>,
  isWanted: (segment: Segment) => boolean,
  isFirst: (one: AgedSegment) => boolean = () => false,
): Promise<AgedSegment[]> {
  const times = await snapshotTimes(tier);
  let found = new Map<SegmentId, AgedSegment>();
  const ranked = (): AgedSegment[] =>
    [...found.values()].sort((one, other) => Number(isFirst(other)) - Number(isFirst(one)) || byWeight(one, other)).slice(0, rankedMax);
  const add = (state: KvState, user: ListedRegion): void => {
    for (const id of segmentsOf(user.region)) {
      const segment = soundSegment(state, id);
      if (segment === null || segment.places.length === 0 || !isWanted(segment)) continue;
      const known = found.get(id) ?? withoutUsers(segment, usedMs.get(id) ?? 0, times);
      const aged = withUser(state, user, known, times);
      if (aged !== known) found.set(id, aged);
    }
  };
  for (const { state } of tier.engine.shards.list.filter((shard) => shard.state.usage().fragmentBytes > 0)) {
    let page: readonly ListedRegion[] = [];
    do {
      page = await listRegions(state, page.at(-1) ?? null, regionsPerPage, skipDamaged);
      tier.mustBeOpen();
      for (const region of page) add(state, region);
      if (found.size > 2 * rankedMax) found = new Map(ranked().map((one) => [one.id, one]));
    } while (page.length === regionsPerPage);
  }
  return ranked();
}
