/**
 * What each leader tells a sweep (sweeper.ts): the places that the records of its shards use.
 *
 * Invariant: each reported range comes from a record. A walk is complete, or reports nothing.
 */
import { CfsError, errnoByCode } from "@cfs/core";
import type { Budget, Logger, SegmentId } from "@cfs/core";
import {
  containerOfPlaceKey,
  listDerived,
  mendItemsMax,
  mendKeys,
  placeKey,
  placeRange,
  segmentOfKey,
  shardOfSegment,
  skipDamaged,
} from "@cfs/namespace";
import type { DerivedPage, FragmentPlace, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { fragmentBlockBytes } from "@cfs/storage";
import type { UnnamedSegments } from "../../io/write/unnamed-segments.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf, Team } from "../../shards/team.ts";
import { segmentPages } from "../../shards/walk/pages.ts";

export interface UsedPlacesParts {
  readonly shards: Pick<Shards, "list" | "map" | "team" | "offer">;
  readonly unnamed: Pick<UnnamedSegments, "settle" | "watch">;
  readonly budget: Pick<Budget, "workBytes">;
  readonly logger: Logger;
}

/** The containers [begin, end) of some drives. */
export type SweepWindow = readonly { readonly drive: number; readonly begin: number; readonly end: number }[];
/** Begin and end of each range in turn, by "drive/container". */
export type UsedRanges = Record<string, number[]>;

export interface UsedPlacesCalls {
  /** All shards have their keys, and their sums agree with their count of segments. */
  areSegmentsListed(): boolean;
  /** Afterwards no record gets a place in a container that was sealed before. */
  settleForSweep(isPatient: boolean): Promise<void>;
  /**
   * By the keys. After damage it can lack ranges. A container with a fragment of a damaged record
   * is an error, unless the caller `knowsDamage` and so heeds its `damagedName`.
   */
  listedRanges(window: SweepWindow, knowsDamage?: boolean): Promise<UsedRanges>;
  /** By the records of these segments. */
  recordedRanges(drive: number, container: number, ids: readonly SegmentId[]): Promise<UsedRanges>;
  /**
   * Under older rules: settles, and walks over all records. Null if that proves nothing, or finds
   * too much. A server of 0.3.0 knows no window.
   */
  usedRanges(window?: SweepWindow): Promise<UsedRanges | null>;
}

export const damagedName = (drive: number, container: number): string => `${drive}/${container} damaged`;

const keysPerPage = 256;
/** Two numbers, and the room that their list keeps. */
export const rangeHeapBytes: number = 24;

export class UsedPlaces {
  readonly callsOf: CallsOf<UsedPlacesCalls>;
  readonly #parts: UsedPlacesParts;
  /** One for each walk that is under way. */
  readonly #dropWatchers = new Set<(id: SegmentId) => void>();
  readonly #miscounted = new WeakSet<Shard>();
  #isClosed = false;

  constructor(parts: UsedPlacesParts) {
    this.#parts = parts;
    this.callsOf = parts.shards.offer<UsedPlacesCalls>({
      areSegmentsListed: () => parts.shards.list.every((shard) => this.#isListed(shard)),
      settleForSweep: (isPatient) => this.#settle(isPatient),
      listedRanges: (window, knowsDamage) => this.#ofAllShards((shard, used) => this.#addListed(shard, used, window, knowsDamage === true)),
      recordedRanges: (drive, container, ids) =>
        this.#ofAllShards((shard, used) => this.#addRecorded(shard, used, { drive, container }, ids)),
      usedRanges: (window) => this.#walked(window),
    });
  }

  /** The record of a segment went. */
  dropped(id: SegmentId): void {
    for (const watcher of this.#dropWatchers) watcher(id);
  }

  close(): void {
    this.#isClosed = true;
  }

  mustLast(team: Team): void {
    team.mustLast();
    if (this.#isClosed) throw new CfsError("AGAIN", "the engine closes");
  }

  #isListed(shard: Shard): boolean {
    const { isComplete, uncountedCount } = shard.state.derived;
    if (!isComplete || uncountedCount === 0) return isComplete;
    if (!this.#miscounted.has(shard))
      this.#parts.logger.warn("two counts of segments differ, so no sweep runs; run: cfs fsck", { shard: shard.id });
    this.#miscounted.add(shard);
    return false;
  }

  async #settle(isPatient: boolean): Promise<void> {
    const { team, list } = this.#parts.shards;
    await this.#parts.unnamed.settle(() => this.mustLast(team), isPatient);
    await Promise.race([team.over, Promise.all(list.map((shard) => this.confirm(shard)))]);
    this.mustLast(team);
  }

  async #ofAllShards(add: (shard: Shard, used: UsedRanges) => Promise<void>): Promise<UsedRanges> {
    const used: UsedRanges = {};
    const { team, list } = this.#parts.shards;
    for (const shard of list) {
      this.mustLast(team);
      // A replica that does not lead can be replaced, and then shows no records.
      if ((await shard.turn(() => add(shard, used).then(() => true))) !== true)
        throw new CfsError("AGAIN", `shard ${shard.id} has another leader`);
    }
    return used;
  }

  async #addListed({ state }: Shard, used: UsedRanges, window: SweepWindow, knowsDamage: boolean): Promise<void> {
    for (const { drive, begin, end } of state.usage().segments === 0 ? [] : window) {
      let page: DerivedPage | undefined;
      do {
        page = await listDerived(
          state,
          placeRange(drive, begin, end),
          page?.next ?? null,
          keysPerPage,
          knowsDamage ? skipDamaged : undefined,
        );
        for (const key of page.damagedKeys) used[damagedName(drive, containerOfPlaceKey(key))] = [];
        const lost = page.wrongKeys.map(segmentOfKey).find((id) => state.segment(id) === null);
        // The record may be what is damaged, and another replica may still have it.
        if (lost !== undefined)
          throw new CfsError("CORRUPT", `segment ${lost} is listed for drive ${drive}, and has no record; run: cfs fsck`);
        for (const { segment } of page.entries)
          for (const place of segment.places) if (place.drive === drive) addRange(used, segment, place);
      } while (page.next !== null);
    }
  }

  async #addRecorded(shard: Shard, used: UsedRanges, where: Omit<FragmentPlace, "offsetBytes">, ids: readonly SegmentId[]): Promise<void> {
    const { state } = shard;
    const missing: string[] = [];
    for (const id of ids) {
      const segment = shardOfSegment(id) === shard.id - 1 ? state.segment(id) : null;
      const place = segment?.places.find(({ drive, container }) => drive === where.drive && container === where.container);
      if (segment === null || place === undefined) continue;
      addRange(used, segment, place);
      if (!state.derived.has(placeKey(place, id))) missing.push(placeKey(place, id));
    }
    if (missing.length === 0) return;
    this.#parts.logger.warn("the list of a drive lacked fragments; they stay", { ...where, shard: shard.id, count: missing.length });
    while (missing.length > 0)
      await shard.commit(mendKeys(missing.splice(0, mendItemsMax)), `shard ${shard.id} rejected a repair of its lists`);
  }

  async #walked(window: SweepWindow | undefined): Promise<UsedRanges | null> {
    const { list } = this.#parts.shards;
    const [used, byDrive] = [{}, window && new Map(window.map((part) => [part.drive, part]))];
    let leftCount = this.#parts.budget.workBytes / rangeHeapBytes;
    const visit = (segment: Segment): boolean => {
      for (const place of segment.places) {
        const { begin = 0, end = byDrive === undefined ? Infinity : 0 } = byDrive?.get(place.drive) ?? {};
        if (place.container >= begin && place.container < end) leftCount -= addRange(used, segment, place);
      }
      return leftCount >= 0;
    };
    await this.#settle(false);
    for (const shard of list) if (!(await this.#walk(shard, visit))) return null;
    return used;
  }

  /**
   * This node still leads, and its earlier proposals are applied. That takes an entry, because a
   * read may trust a lease. The simulator plants a bug here.
   */
  async confirm(shard: Shard): Promise<void> {
    const isAlone = (this.#parts.shards.map?.nodes.length ?? 0) < 2;
    // This command changes nothing.
    if (!isAlone || shard.isProposing) await shard.run({ type: "refuse", errno: errnoByCode.IO });
  }

  /** True if each segment that the shard counts at the start was found, or dropped before that. */
  async #walk(shard: Shard, visit: (segment: Segment) => boolean): Promise<boolean> {
    const { id: group, state } = shard;
    const [expected, newFrom] = [state.usage().segments, state.superblock()?.nextSegment ?? 1];
    const [late, droppedAhead] = [new Set<SegmentId>(), new Set<SegmentId>()];
    const isCounted = (id: SegmentId): boolean => id < newFrom && shardOfSegment(id) === group - 1 && !late.has(id);
    let [count, lastId] = [0, 0];
    const onDropped = (id: SegmentId): void => void (id > lastId && isCounted(id) && droppedAhead.add(id));
    using stack = new DisposableStack();
    // Segments get their records in another order than their numbers.
    stack.use(this.#parts.unnamed.watch((id) => void (isCounted(id) && late.add(id))));
    this.#dropWatchers.add(onDropped);
    stack.defer(() => this.#dropWatchers.delete(onDropped));
    for await (const { items } of segmentPages(state, 512)) {
      for (const segment of items) {
        lastId = segment.id;
        droppedAhead.delete(segment.id);
        if (isCounted(segment.id)) count++;
        if (!visit(segment)) return false;
      }
      if (this.#isClosed || !shard.isLed) return false;
    }
    return count + droppedAhead.size === expected;
  }
}

/** Returns by how many the ranges have grown. */
function addRange(used: UsedRanges, { fragmentBytes }: Segment, { drive, container, offsetBytes }: FragmentPlace): number {
  const bounds = (used[`${drive}/${container}`] ??= []);
  const [end, isNew] = [offsetBytes + fragmentBytes + fragmentBlockBytes, bounds.at(-1) !== offsetBytes];
  if (isNew) bounds.push(offsetBytes, end);
  else bounds[bounds.length - 1] = end;
  return Number(isNew);
}
