/**
 * Takes the census of a node, and finds the segments that have to move
 * (docs/adr/0107-healing-by-lists.md).
 *
 * Invariant: a census reads a number of records that does not grow with the data. The exceptions
 * are shards whose sums are missing or contradicted, and segments that wait for their spread.
 */
import { RecentMap } from "@cfs/core";
import type { Logger, Clock, SegmentId } from "@cfs/core";
import { shardOfSegment, soundSegment } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Balance, Planner } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import { Census } from "./census.ts";
import type { Needs } from "./census.ts";
import { estimate, mayLeave } from "./cohort-census.ts";
import { ListPasses } from "./list-passes.ts";
import type { ListPassesParts } from "./list-passes.ts";
import { wholeRank } from "./repair-queue.ts";
import { byTurns, readList, readRecords } from "./segment-lists.ts";
import type { ListName, Segments } from "./segment-lists.ts";
import { ShardCensus } from "./shard-census.ts";
import { ShardSpreads, topologyFor } from "./shard-spreads.ts";
import { shardSumsOf } from "./shard-sums.ts";

export interface FinderParts extends Pick<ListPassesParts, "store" | "doneCount" | "isBusy"> {
  readonly shards: Pick<Shards, "list" | "segments" | "ofSegment" | "hasSegment">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Among these segments are all that the repairer can help. */
export interface Search {
  readonly segments: () => Segments;
  /** None of the long lists has less parity left. -1 if that is unknown. */
  readonly rankMin: number;
  /** Drives or shards have come or gone since. */
  readonly isOutdated: () => boolean;
}

/** What a census has learned beside its figures. */
export class Findings {
  readonly situation: string;
  /** Shards that were counted by their records. */
  readonly unlisted: Shard[] = [];
  /** Segments that can be repaired, from short lists and from samples. */
  readonly misplaced: SegmentId[] = [];
  readonly sampled: SegmentId[] = [];
  /** Long lists with work, and the shards that have them. */
  readonly toRepair: Map<ListName, readonly Shard[]> = new Map();
  readonly toReencode: Map<ListName, readonly Shard[]> = new Map();
  rankMin: number = wholeRank;
  hasFault = false;
  narrowCount = 0;
  readCount = 0;

  constructor(situation: string) {
    this.situation = situation;
  }
}

/** Of one list in all shards. Each shard gives at least one member of each cohort. */
const sampleCount = 32;
const [misplacedMax, unreadableMax] = [8_192, 256];
/** A rebalance asks after so many segments which drives are still too full. */
const balanceStride = 32;
/** Each pair of a shard and a drive has two sums for each code. So many are soon read. */
const quickPairsMax = 256;
/** With more, so many segments of lost drives are rebuilt beside the census. */
const firstCountMax = 256;

export class Finder {
  readonly #parts: FinderParts;
  readonly #repairs: ListPasses;
  readonly #reencodings: ListPasses;
  readonly #rebalances: ListPasses;
  /** Samples can miss a few lost segments, so each census reads those that anybody has seen. */
  readonly #unreadable = new Set<SegmentId>();
  readonly #contradicted = new WeakSet<Shard>();
  #seen: { readonly planner: Planner; readonly list: readonly Shard[]; readonly text: string } | null = null;
  #last = new Findings("");
  #isClosed = false;
  readonly spreads: ShardSpreads = new ShardSpreads();
  /** A census reads so many segments for exact figures. Tests lower it. */
  exactCountMax = 2_048;

  constructor(parts: FinderParts) {
    const passes = (): ListPasses => new ListPasses({ ...parts, situation: () => this.#situation });
    this.#parts = parts;
    [this.#repairs, this.#reencodings, this.#rebalances] = [passes(), passes(), passes()];
  }

  /** `hasFewSegments` at the last census. */
  isSmall = true;

  /** All records cost no more than the sums and samples of the shards would. */
  get hasFewSegments(): boolean {
    return this.#parts.shards.list.reduce((sum, { state }) => sum + state.usage().segments, 0) <= this.exactCountMax;
  }

  /** Whatever the last census has cost, the next one needs only sums and samples. */
  get isCheap(): boolean {
    const { hasFault, unlisted } = this.#last;
    return !hasFault && this.spreads.isIdle && unlisted.every(({ state }) => state.derived.isComplete);
  }

  get #situation(): string {
    const [{ planner }, { list }] = [this.#parts.store, this.#parts.shards];
    if (this.#seen?.planner !== planner || this.#seen.list !== list) {
      const drives = Array.from(planner.drives.values(), (one) => [one.index, one.presence, one.isLeaving, one.host, one.domain].join());
      this.#seen = { planner, list, text: [...drives.sort(), ...list.map(({ id }) => id)].join(" ") };
    }
    return this.#seen.text;
  }

  /** The next census is the first of a new situation, and has many sums to read. */
  get hasLongCensus(): boolean {
    const pairCount = this.#parts.shards.list.length * this.#parts.store.planner.drives.size;
    return pairCount > quickPairsMax && !this.hasFewSegments && this.#last.situation !== this.#situation;
  }

  /** Work that needs no census. */
  async firstLost(): Promise<SegmentId[]> {
    const [{ list }, { planner }] = [this.#parts.shards, this.#parts.store];
    const listed = list.filter(({ state }) => state.derived.isComplete);
    // The planner does not know removed drives, so the largest shard names them.
    const [largest] = listed.toSorted((one, other) => other.state.usage().segments - one.state.usage().segments);
    const sums = await largest?.turn(() => shardSumsOf(largest.state));
    const drives = typeof sums === "string" ? [] : [...(sums?.fragmentCounts.keys() ?? [])];
    const ids: SegmentId[] = [];
    for (const index of drives.filter((drive) => (planner.drives.get(drive)?.presence ?? "lost") === "lost"))
      for await (const { id } of readList(listed, index)) if (ids.push(id) === firstCountMax || this.#isClosed) return ids;
    return ids;
  }

  /** Adds all shards to the census. */
  async count(census: Census, onNarrow?: (id: SegmentId) => void): Promise<Findings> {
    const found = new Findings(this.#situation);
    this.isSmall = this.hasFewSegments;
    if (!this.isSmall) await this.#countListed(census, found, onNarrow);
    const damaged = new Set<Shard>();
    const onDamaged = (shard: Shard): void => void damaged.add(shard);
    for await (const segment of this.isSmall ? this.#parts.shards.segments(onDamaged) : readRecords(found.unlisted, onDamaged)) {
      if (this.#isClosed) break;
      found.readCount++;
      if (census.add(segment).isNarrow) onNarrow?.(segment.id);
    }
    // No drive counts as empty while it may have a fragment of a damaged record.
    for (const shard of damaged) {
      const sums = await shard.turn(() => shardSumsOf(shard.state));
      const drives = typeof sums === "object" && sums !== null ? sums.fragmentCounts : census.planner.drives;
      for (const drive of drives.keys()) census.addLoad(drive, Number(census.loadOf(drive).fragments === 0), 0);
    }
    return found;
  }

  async #countListed(census: Census, found: Findings, onNarrow?: (id: SegmentId) => void): Promise<void> {
    const [{ shards, clock }, { planner }] = [this.#parts, census];
    const onJudged = (id: SegmentId, { isNarrow, isUnreadable, moveCount }: Needs, isSample: boolean): void => {
      found.readCount++;
      if (isNarrow) onNarrow?.(id);
      if (isUnreadable) this.#noteUnreadable(id);
      if (moveCount > 0 && found.misplaced.length < misplacedMax) (isSample ? found.sampled : found.misplaced).push(id);
    };
    const begun = [];
    for (const shard of shards.list) {
      const sums = await shard.turn(() => shardSumsOf(shard.state));
      if (sums === null || typeof sums === "string") this.#leaveOut(shard, sums, found);
      else if (sums !== undefined && sums.segmentCount > 0) {
        const topology = topologyFor(planner, shard.state.topology(), sums.fragmentCounts.keys(), clock);
        begun.push({ topology, part: new ShardCensus({ shard, sums, topology, planner, onJudged }) });
      }
    }
    await this.#read(begun.map(({ part }) => part));
    const sound: ShardCensus[] = [];
    for (const { topology, part } of begun.filter((one) => one.part.shard.isLed)) {
      this.spreads.note(part.shard, topology, part.unspread);
      if (part.fault === null && !part.isShort) sound.push(part);
      else this.#leaveOut(part.shard, part.fault, found);
    }
    this.#addUp(sound, census, found);
    this.#last = found;
  }

  #noteUnreadable(id: SegmentId): void {
    if (this.#unreadable.size < unreadableMax) this.#unreadable.add(id);
  }

  #leaveOut(shard: Shard, fault: string | null, found: Findings): void {
    found.unlisted.push(shard);
    found.hasFault ||= fault !== null;
    if (fault === null || this.#contradicted.has(shard)) return;
    this.#contradicted.add(shard);
    this.#parts.logger.warn("the sums of a shard are wrong, so its records count; run: cfs fsck --repair", { shard: shard.id, fault });
  }

  /** The shortest lists are read whole. */
  async #read(parts: readonly ShardCensus[]): Promise<void> {
    const suspects = Map.groupBy(this.#unreadable, shardOfSegment);
    this.#unreadable.clear();
    for (const part of parts.filter(({ shard }) => shard.isLed))
      for (const segment of suspects.get(part.shard.id)?.flatMap((id) => soundSegment(part.shard.state, id) ?? []) ?? []) part.add(segment);
    let leftCount = this.exactCountMax;
    for (const { name, holders, length } of listsOf(parts).sort((one, other) => one.length - other.length)) {
      const isShort = (leftCount -= length) >= 0;
      for (const [at, part] of holders.entries()) {
        if (isShort || part.unspread.some((one) => one === name)) await part.shard.turn(() => part.readWhole(name, () => !this.#isClosed));
        else if (typeof name === "string" || at < sampleCount)
          await part.shard.turn(() => part.readSample(name, Math.ceil(Math.min(sampleCount, this.exactCountMax || 1) / parts.length)));
      }
    }
  }

  #addUp(parts: readonly ShardCensus[], census: Census, found: Findings): void {
    const { planner } = census;
    const rest = parts.flatMap((part) => part.rest);
    for (const { name, holders } of listsOf(parts)) {
      const [sample, shards] = [holders.flatMap(({ samples }) => samples.get(name) ?? []), holders.map(({ shard }) => shard)];
      const isDrive = typeof name === "number";
      const members = rest.filter(({ cohort }) => (isDrive ? (cohort.drives.get(name) ?? 0) > 0 : cohort.name === name));
      if (members.length === 0) continue;
      const hasMoves = sample.some(({ moveCount, isDisplaced }) => moveCount > 0 && isDisplaced === isDrive);
      const mayMove = isDrive ? planner.mustEmpty(name) && members.some(({ cohort }) => mayLeave(planner, cohort, name)) : hasMoves;
      if (mayMove && !this.#repairs.isResting(name, hasMoves)) {
        found.toRepair.set(name, shards);
        for (const { cohort, tolerance } of members)
          if (tolerance.drives < cohort.m) found.rankMin = Math.min(found.rankMin, Math.max(0, tolerance.drives));
      }
      const isUnfit = members.some(({ cohort }) => !isDrive && planner.mustReencode(cohort));
      const hasNarrow = sample.some(({ isNarrow, isDisplaced }) => isNarrow && (isDrive || !isDisplaced));
      if ((isUnfit || hasNarrow) && !this.#reencodings.isResting(name, hasNarrow)) found.toReencode.set(name, shards);
    }
    for (const part of parts) {
      census.merge(part.census.result);
      census.isWaitingForDeletes ||= part.census.isWaitingForDeletes;
    }
    for (const facts of rest) {
      census.merge(estimate(planner, facts, (drive) => found.toRepair.has(drive)));
      if (planner.mustReencode(facts.cohort)) found.narrowCount += facts.cohort.count;
    }
  }

  /** By the last census, unless it must be `isFresh`. */
  async search(isFresh: boolean): Promise<Search> {
    const { shards, store } = this.#parts;
    const situation = this.#situation;
    const isOutdated = (): boolean => situation !== this.#situation;
    if (this.hasFewSegments) return { segments: () => shards.segments(() => undefined), rankMin: -1, isOutdated };
    const found = isFresh || this.#last.situation !== situation ? new Findings(situation) : this.#last;
    if (found !== this.#last) await this.#countListed(new Census(store.planner, false), found);
    return { segments: () => this.#misplaced(found), rankMin: found.unlisted.length > 0 ? -1 : found.rankMin, isOutdated };
  }

  async *#misplaced({ misplaced, sampled, toRepair, unlisted, rankMin }: Findings): Segments {
    const { shards, store } = this.#parts;
    const recordOf = (id: SegmentId): Segment[] =>
      [shards.hasSegment(id) ? soundSegment(shards.ofSegment(id).state, id) : null].filter((one) => one !== null);
    const isUrgent = (segment: Segment): boolean => store.planner.tolerance(segment).drives < Math.min(segment.m, rankMin);
    // The others come with their list, in the order of the disk.
    for (const id of sampled) yield* recordOf(id).filter((segment) => toRepair.size === 0 || isUrgent(segment));
    for (const id of misplaced) yield* recordOf(id);
    // The other drives may have filled up meanwhile.
    const isWanted = (name: ListName): boolean =>
      this.#last.toRepair.has(name) || (typeof name === "string" && this.#last.toRepair.size === 0);
    const passes = Array.from(toRepair, ([name, holders]) => this.#repairs.over(name, readList(holders, name), () => isWanted(name)));
    for await (const segment of byTurns(passes)) {
      if (segment.liveBytes > 0 && store.planner.tolerance(segment).drives < 0) this.#noteUnreadable(segment.id);
      yield segment;
    }
    yield* readRecords(unlisted);
  }

  /** A pass over the long lists with narrow segments; null if the last census has left none. */
  toReencode(): Segments | null {
    const { toReencode, situation } = this.#last;
    if (toReencode.size === 0) return null;
    const isWanted = (): boolean => situation === this.#situation;
    const passes = Array.from(toReencode, ([name, holders]) => this.#reencodings.over(name, readList(holders, name), isWanted));
    toReencode.clear();
    return byTurns(passes);
  }

  /** The segments of the drives that are too full, as long as they are. */
  async *toBalance(balance: Balance, isTrial = false): Segments {
    const { shards } = this.#parts;
    if (this.isSmall || this.#last.unlisted.length > 0) return yield* readRecords(shards.list);
    let [givers, count] = [this.#giversOf(balance), 0];
    const passes = givers.map(({ drive }) => {
      const segments = readList(shards.list, drive);
      return isTrial ? segments : this.#rebalances.over(drive, segments, () => givers.some((one) => one.drive === drive));
    });
    // A segment is on several of the lists, and its move may still wait.
    const recent = new RecentMap<SegmentId, true>(misplacedMax);
    for await (const segment of byTurns(passes)) {
      if (++count % balanceStride === 0) givers = balance.givers;
      if (recent.get(segment.id) !== undefined) continue;
      recent.set(segment.id, true);
      yield segment;
    }
  }

  #giversOf({ givers }: Balance): Balance["givers"] {
    return givers.filter(({ drive }) => !this.#rebalances.isResting(drive, false));
  }

  /** What a rebalance would move. Unless it `isAsked`, the first segments must show that it can. */
  async unevenBytes(balance: Balance, isAsked: boolean): Promise<number> {
    const isListed = !this.isSmall && this.#last.unlisted.length === 0;
    const excessBytes = isListed ? this.#giversOf(balance).reduce((sum, one) => sum + one.excessBytes, 0) : 0;
    let [bytes, count] = [0, 0];
    for await (const segment of this.toBalance(balance, true)) {
      if (this.#isClosed) break;
      if (segment.liveBytes > 0 && balance.next(segment) !== null) bytes += segment.fragmentBytes;
      if (isListed && (bytes > 0 || ++count > this.exactCountMax)) return bytes > 0 || isAsked ? excessBytes : 0;
    }
    return bytes;
  }

  close(): void {
    this.#isClosed = true;
  }
}

function listsOf(parts: readonly ShardCensus[]): { name: ListName; holders: ShardCensus[]; length: number }[] {
  return Array.from(new Set(parts.flatMap(({ lengths }) => [...lengths.keys()])), (name) => {
    const holders = parts.filter(({ lengths }) => lengths.has(name));
    return { name, holders, length: holders.reduce((sum, { lengths }) => sum + (lengths.get(name) ?? 0), 0) };
  });
}
