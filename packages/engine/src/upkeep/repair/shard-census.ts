/**
 * The census of one shard by its sums. It reads the short lists whole and a sample of the long
 * ones, and takes each segment that it has read out of its cohort. The rest is estimated.
 *
 * Invariant: a missing key hides nothing, because its segment then stays in the sums.
 */
import type { SegmentId } from "@cfs/core";
import { cohortNameOf, listDerived, skipDamaged, spreadIn, writtenDrivesOf } from "@cfs/namespace";
import type { Cohort, Segment, Topology } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Planner } from "@cfs/storage";
import { Census } from "./census.ts";
import { leastToleranceOf, placedIn } from "./cohort-census.ts";
import type { CohortFacts, Sampled } from "./cohort-census.ts";
import { rangeOf, readList } from "./segment-lists.ts";
import type { ListName } from "./segment-lists.ts";
import { shardSumsOf } from "./shard-sums.ts";
import type { ShardSums } from "./shard-sums.ts";

export interface ShardCensusParts {
  readonly shard: Shard;
  readonly sums: ShardSums;
  readonly topology: Topology;
  readonly planner: Planner;
  /** Hears of each segment that was read. */
  readonly onJudged: (id: SegmentId, needs: Sampled, isSample: boolean) => void;
}

/** Each sample goes on behind the last one, so that in the end it comes by any rare case. */
const cursors = new WeakMap<Shard, Map<ListName, string | null>>();
const cursorsMax = 1024;

export class ShardCensus {
  readonly #parts: ShardCensusParts;
  readonly #unread = new Map<string, Cohort>();
  readonly #judged = new Map<SegmentId, Sampled>();
  readonly shard: Shard;
  /** Without the cohorts in `rest`. */
  readonly census: Census;
  /** The lists that matter, with their lengths. */
  readonly lengths: Map<ListName, number> = new Map();
  readonly samples: Map<ListName, readonly Sampled[]> = new Map();
  /** Cohorts without a true spread. They are read whole, however long they are. */
  readonly unspread: string[] = [];
  /** What the records contradict. The census is void then. */
  fault: string | null = null;
  /** Members have left such a cohort before they were read. That makes it void too. */
  isShort = false;

  constructor(parts: ShardCensusParts) {
    const { sums, topology, planner } = (this.#parts = parts);
    const census = (this.census = new Census(planner, false));
    this.shard = parts.shard;
    [census.segmentCount, census.unreadableBytes] = [sums.segmentCount, Math.max(0, sums.homelessBytes)];
    for (const { drive, fragmentCount, fragmentBytes, liveCount } of sums.drives) {
      census.addLoad(drive, fragmentCount, Math.max(0, fragmentBytes));
      census.isWaitingForDeletes ||= fragmentCount > liveCount && planner.isGoing(drive);
    }
    for (const [drive, count] of sums.fragmentCounts)
      if (planner.mustEmpty(drive) || planner.drives.get(drive)?.presence === "away" || planner.needsSpaceBack(drive))
        this.lengths.set(drive, count);
    for (const cohort of sums.cohorts) {
      const placed = placedIn(topology, planner, cohort);
      if (placed === null) this.unspread.push(cohort.name);
      else this.#unread.set(cohort.name, placed);
      this.lengths.set(cohort.name, cohort.count);
    }
  }

  get rest(): CohortFacts[] {
    const { topology, planner } = this.#parts;
    return [...this.#unread.values()]
      .filter(({ count }) => count > 0)
      .map((cohort) => ({ cohort, tolerance: leastToleranceOf(topology, planner, cohort), sample: this.samples.get(cohort.name) ?? [] }));
  }

  async readWhole(name: ListName, isWanted: () => boolean): Promise<void> {
    const { state } = this.shard;
    const isUnspread = typeof name === "string" && this.unspread.includes(name);
    let count = 0;
    for await (const segment of readList([this.shard], name, () => void count++)) {
      if (!isWanted()) return;
      count++;
      if (!isUnspread) this.add(segment);
      else if (cohortNameOf(segment) !== null) this.#judge(segment, false);
    }
    if (count === this.lengths.get(name)) return;
    this.isShort ||= isUnspread && count < (this.lengths.get(name) ?? 0);
    // It is a fault, unless the sum has changed meanwhile. Only a closed drive gets no new
    // fragments.
    const now = await shardSumsOf(state);
    if (now === null || typeof now === "string") return void (this.fault ??= now);
    const isSame =
      typeof name === "number" && this.#parts.planner.mustEmpty(name)
        ? now.fragmentCounts.get(name) === this.lengths.get(name)
        : now === this.#parts.sums;
    if (isSame) this.fault = "the length of a list";
  }

  async readSample(name: ListName, count: number): Promise<void> {
    const own = cursors.get(this.shard) ?? new Map<ListName, string | null>();
    if (own.size > cursorsMax) own.clear();
    const cursor = own.get(name) ?? null;
    const { entries, next } = await listDerived(this.shard.state, rangeOf(name), cursor, count, skipDamaged);
    cursors.set(this.shard, own.set(name, next));
    if (entries.length === 0 && next === null && cursor !== null) return this.readSample(name, count);
    this.samples.set(
      name,
      entries.flatMap(({ segment }) => this.add(segment, true) ?? []),
    );
  }

  /** Null for a segment that is dead, or that is read with its cohort. */
  add(segment: Segment, isSample = false): Sampled | null {
    const { topology } = this.#parts;
    const name = cohortNameOf(segment);
    if (name === null || this.unspread.includes(name)) return null;
    const [cohort, known] = [this.#unread.get(name), this.#judged.get(segment.id)];
    if (known !== undefined) return known;
    if (cohort !== undefined) {
      if (cohort.epoch === topology.epoch && segment.spread !== (spreadIn(topology, segment.places) ?? segment.spread)) {
        this.fault = "the spread of a segment";
        this.unspread.push(name);
      }
      cohort.count--;
      cohort.liveBytes = Math.max(1, cohort.liveBytes - segment.liveBytes);
      cohort.fragmentBytes = Math.max(1, cohort.fragmentBytes - segment.fragmentBytes);
      for (const drive of writtenDrivesOf(segment.places)) cohort.drives.set(drive, Math.max(0, (cohort.drives.get(drive) ?? 0) - 1));
    }
    const needs = this.#judge(segment, isSample);
    this.#judged.set(segment.id, needs);
    return needs;
  }

  #judge(segment: Segment, isSample: boolean): Sampled {
    const { planner, onJudged } = this.#parts;
    const isDisplaced = writtenDrivesOf(segment.places).some((drive) => planner.mustEmpty(drive));
    const needs = { ...this.census.judge(segment), isDisplaced };
    onJudged(segment.id, needs, isSample);
    return needs;
  }
}
