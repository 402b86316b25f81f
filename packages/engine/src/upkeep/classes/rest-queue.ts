/**
 * The leader's side of the queue of the mover in one shard (namespace: rest-format.ts). It reviews
 * the parcels that have changed or have become due, and hands out those that are ready.
 *
 * Invariants: only new settings or members begin a walk over all files, and the next leader goes on
 * with it. What cannot move costs one parcel for each retry, however much of it there is.
 */
import { shardKeyCount } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { listRegions, live, parcelOf, parcelRegions, restSlots, skipDamaged } from "@cfs/namespace";
import type { ChangeRests, KvState, ListedParcel, ListedRegion, RestBytes, RestVerdict } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import type { Shard } from "@cfs/replication";
import type { Planner } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import { pagesOf } from "../../shards/walk/pages.ts";
import type { Walk } from "../../shards/walk/walk.ts";
import type { Survey } from "./survey.ts";

export interface RestQueueParts {
  readonly shard: Shard;
  readonly goals: Pick<Goals, "areKnownIn" | "idealsIn">;
  readonly store: { readonly planner: Planner };
  readonly walk: Walk;
  readonly newSurvey: () => Survey;
  readonly move: (survey: Survey) => Promise<void>;
  readonly isStopped: () => boolean;
  readonly clock: Clock;
}

const [regionsPerPage, parcelsPerPage, patrolRegions] = [1024, 32, 128];
/** A stamp has the settings above this, and below it what the drives make of them. */
const idealsSpan = 2 ** 20;
/** The drives must allow other codes for so long. At a start they are not all measured. */
const steadyMs = 60_000;
/** Drives at their limit change the planner often. */
const retryMsMin = 10_000;
/** The files of a parcel become due one by one. Each region delays its next review by a second. */
const delaySecMax = 3_600;
const { never, ready, retried } = restSlots;

export class RestQueue {
  readonly #parts: RestQueueParts;
  /** What the lists had at that count. */
  #seen = { changeCount: -1, dueSec: 0, hasReady: false, hasRetried: false };
  #ideals: { planner?: Planner; key?: string; stamp: number; sinceMs: number } = { stamp: 0, sinceMs: 0 };
  #retry: { planner?: Planner; atMs: number; isOn: boolean } = { atMs: Number.NEGATIVE_INFINITY, isOn: false };
  /** By slot. A parcel that fails does not stay in front. */
  readonly #cursors = new Map<number, ListedParcel | undefined>();
  #patrolled: Omit<ListedRegion, "region"> | null;

  constructor(parts: RestQueueParts) {
    this.#parts = parts;
    // A node that starts often must not look at the same files each time.
    const count = crc32c(Buffer.from(`${parts.clock.wallTime().sec}`)) % (parts.shard.state.superblock()?.nextInodeCount ?? 1);
    this.#patrolled = { ino: (count * shardKeyCount) as InodeNumber, index: 0, cut: live };
  }

  /** A sum counts only if its list has entries. */
  get figures(): RestBytes {
    const [{ head }, { dueSec, hasReady, hasRetried }] = [this.#parts.shard.state.rests, this.#seen];
    return {
      waitingBytes: dueSec < never || hasRetried ? head.waitingBytes : 0,
      dueBytes: hasReady ? head.dueBytes : 0,
      blockedBytes: hasRetried ? head.blockedBytes : 0,
    };
  }

  get hasWork(): boolean {
    return this.#seen.hasReady || this.#retry.isOn;
  }

  readonly #isWanted = (): boolean => {
    const { shard, goals, walk, isStopped } = this.#parts;
    return shard.isLed && !walk.isClosed && !isStopped() && goals.areKnownIn(shard.state);
  };

  async #change(change: Partial<ChangeRests>): Promise<void> {
    const { shard } = this.#parts;
    const { stamp, walk } = shard.state.rests.head;
    await shard.commit(
      { type: "changeRests", stamp, walk, noted: [], reviews: [], ...change },
      `shard ${shard.id} rejected the queue of its mover`,
    );
  }

  switchOff(): Promise<void> {
    return this.#change({ stamp: 0 });
  }

  async #look(): Promise<void> {
    const { rests } = this.#parts.shard.state;
    const { changeCount } = rests;
    if (changeCount === this.#seen.changeCount) return;
    const [timed, ...others] = await Promise.all([0, ready, retried].map((slot) => rests.list(slot, slot || never, null, 1)));
    this.#seen = { changeCount, dueSec: timed?.[0]?.slot ?? never, hasReady: others[0]?.length === 1, hasRetried: others[1]?.length === 1 };
  }

  #stampFor(settingsNumber: number): number {
    const { shard, goals, store, clock } = this.#parts;
    const [{ state }, { planner }, nowMs] = [shard, store, clock.monotonicMs()];
    // A drive that changes its class begins an epoch.
    const key = `${settingsNumber} ${planner.targets.classes.length > 1 && state.topology()?.epoch}`;
    if (planner !== this.#ideals.planner || key !== this.#ideals.key) {
      const stamp = (settingsNumber + 1) * idealsSpan + (crc32c(Buffer.from(key + goals.idealsIn(state))) % idealsSpan);
      this.#ideals = { planner, key, stamp, sinceMs: stamp === this.#ideals.stamp ? this.#ideals.sinceMs : nowMs };
    }
    const { stamp } = state.rests.head;
    const isSteady = nowMs >= this.#ideals.sinceMs + steadyMs && !planner.isAnyAway;
    return isSteady || Math.floor(stamp / idealsSpan) !== settingsNumber + 1 ? this.#ideals.stamp : stamp;
  }

  async review(settingsNumber: number): Promise<void> {
    const { shard, clock } = this.#parts;
    const { rests } = shard.state;
    if (!this.#isWanted()) return;
    const stamp = this.#stampFor(settingsNumber);
    if (stamp !== rests.head.stamp) await this.#change({ stamp });
    for (let walk; (walk = rests.head.walk) !== "ended" && this.#isWanted();) {
      const page = await listRegions(shard.state, walk === "begins" ? null : walk, regionsPerPage, skipDamaged);
      const last = page[regionsPerPage - 1];
      await this.#change({
        stamp,
        noted: parcelsOf(page),
        walk: last === undefined ? "ended" : { ino: last.ino, index: last.index, cut: last.cut },
      });
    }
    await this.#look();
    const nowSec = clock.wallTime().sec;
    if (this.#seen.dueSec > nowSec) return;
    for await (const { items } of pagesOf<ListedParcel>(parcelsPerPage, (last) => rests.list(0, nowSec, last, parcelsPerPage))) {
      const reviews = [];
      for (const parcel of items) {
        const survey = await this.#survey(parcel);
        if (survey === null) return;
        reviews.push({ ...parcel, ...verdictOf(survey, nowSec + (parcel.slot === 0 ? 1 : Math.min(delaySecMax, 1 + survey.regionCount))) });
      }
      if (reviews.length > 0) await this.#change({ reviews });
    }
    await this.#look();
  }

  /** Null if it was cut short, or the settings are unknown. */
  async #survey(parcel: ListedParcel): Promise<Survey | null> {
    const { shard, walk, newSurvey } = this.#parts;
    const survey = newSurvey();
    const isWhole = await walk.run({
      pages: parcelRegions(shard.state, parcel),
      step: async ({ items }) => {
        await shard.state.prefetch(items, touch);
        for (const one of items) survey.add(one);
      },
      isWanted: this.#isWanted,
    });
    return isWhole ? survey : null;
  }

  /** Returns whether it was due. It goes on for as long as parcels move. */
  beginRetry(intervalMs: number): boolean {
    if (!this.#seen.hasRetried) return false;
    const [{ planner }, atMs] = [this.#parts.store, this.#parts.clock.monotonicMs()];
    if (atMs < this.#retry.atMs + (planner === this.#retry.planner ? intervalMs : retryMsMin)) return false;
    this.#retry = { planner, atMs, isOn: true };
    return true;
  }

  /** Resolves with whether the next parcel should follow at once. */
  async moveNext(): Promise<boolean> {
    const { shard, move } = this.#parts;
    const [{ rests }, slot] = [shard.state, this.#retry.isOn ? retried : ready];
    this.#retry.isOn = false;
    let [parcel] = await rests.list(slot, slot, this.#cursors.get(slot) ?? null, 1);
    parcel ??= (await rests.list(slot, slot, null, 1))[0];
    this.#cursors.set(slot, parcel);
    const survey = parcel === undefined ? null : await this.#survey(parcel);
    if (parcel === undefined || survey === null) return false;
    if (survey.due.size > 0) await move(survey);
    const old = rests.recordOf(parcel);
    const verdict = verdictOf(survey, old.dueSec < never ? old.dueSec : 0);
    const isListed = slot === ready ? verdict.isReady : verdict.isRetried;
    const isNews =
      !isListed || Object.entries(verdict).some(([name, value]) => name !== "dueSec" && old[name as keyof RestVerdict] !== value);
    if (isNews) await this.#change({ reviews: [{ ...parcel, ...verdict }] });
    await this.#look();
    this.#retry.isOn = slot === retried && isNews && this.#seen.hasRetried;
    return this.hasWork && (isNews || slot === retried);
  }

  /**
   * Looks at a few regions for work that the queue lacks: after damage, a wrong clock, or a rebuild
   * on another class. Resolves with whether there was some.
   */
  async patrol(): Promise<boolean> {
    const { shard, newSurvey } = this.#parts;
    if (!this.#isWanted() || this.#seen.hasReady) return false;
    const page = await listRegions(shard.state, this.#patrolled, patrolRegions, skipDamaged);
    this.#patrolled = page[patrolRegions - 1] ?? null;
    await shard.state.prefetch(page, touch);
    const isAstray = (listed: ListedRegion): boolean => {
      const survey = newSurvey();
      survey.add(listed);
      return survey.bytes.moves + survey.bytes.blocked > 0;
    };
    const noted = parcelsOf(page.filter(isAstray)).filter(
      (parcel) => !this.#seen.hasRetried || !shard.state.rests.recordOf(parcel).isRetried,
    );
    if (noted.length > 0) await this.#change({ noted });
    return noted.length > 0;
  }
}

/** The records that a survey of the region reads. */
function touch({ ino, region }: ListedRegion, state: KvState): void {
  state.inode(ino);
  for (const { source } of region.extents) if (source.kind === "chunk") state.segment(source.segment);
}

function parcelsOf(regions: readonly ListedRegion[]): ChangeRests["noted"] {
  const parcels = regions.map(({ ino, index }) => parcelOf(ino, index));
  return [...new Map(parcels.map((parcel) => [`${parcel.ino} ${parcel.part}`, parcel])).values()];
}

function verdictOf({ figures, due, dueSec, retrySec }: Survey, dueSecMin: number): RestVerdict {
  const isRetried = figures.blockedBytes > 0 || retrySec < Infinity;
  return { ...figures, dueSec: Math.min(never, Math.max(Math.ceil(dueSec), dueSecMin)), isReady: due.size > 0, isRetried };
}
