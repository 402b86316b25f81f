/**
 * Reads the lists of waste of one shard, and says which segments to copy next.
 *
 * Invariants: a call reads one page at most. A list that has offered nothing is not read again
 * until it changes, unless it has segments that could not be copied for the moment.
 */
import type { Clock, SegmentId } from "@cfs/core";
import { gradeCount, listWaste, mendKeys, readSound, segmentDamage, skipDamaged, smallList, wasteKey, wasteListsOf } from "@cfs/namespace";
import type { KvKey, Segment, WasteEntry } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { isCold } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import type { Compactor } from "./compactor.ts";
import { codeForGain, gainShareOf, isCheaperAs, planJoin } from "./waste-rules.ts";

export interface ShardWasteParts {
  readonly store: Pick<SegmentStore, "planner">;
  readonly goals: Pick<Goals, "canCopy">;
  readonly compactor: Pick<Compactor, "isResting">;
  readonly clock: Pick<Clock, "monotonicMs">;
}

/** Segments for one turn of the compactor. None: the next page may have some. */
export interface Offer {
  readonly shard: ShardWaste;
  /** The highest grade among them, or `smallList`. */
  readonly list: number;
  readonly segments: readonly Segment[];
  /** The share of their space that a copy frees. */
  readonly gainShare: number;
}

interface Listed extends WasteEntry {
  readonly segment: Segment;
}

/** One pass over a range of the lists. */
interface Pass {
  after: WasteEntry | null;
  changeCount: number;
  listMin: number;
  /** It has come by a segment that may be copied later. */
  hasSkipped: boolean;
  /** At its begin. With other drives, that may be now. */
  planner?: unknown;
  /** It has ended, and its result holds until then. */
  validUntilMs: number;
}

const entriesPerPage = 64;
const retryMs = 10_000;

const newPass = (): Pass => ({ after: null, changeCount: -1, listMin: 0, hasSkipped: false, validUntilMs: 0 });

export class ShardWaste {
  readonly #parts: ShardWasteParts;
  readonly #shard: Shard;
  readonly #graded: Pass = newPass();
  readonly #small: Pass = newPass();
  /** Entries that it has read. */
  readCount = 0;

  constructor(parts: ShardWasteParts, shard: Shard) {
    this.#parts = parts;
    this.#shard = shard;
  }

  turn<Result>(work: () => Promise<Result>): Promise<Result | undefined> {
    return this.#shard.turn(work);
  }

  /** Older rules have left segments that may be missing from the lists. */
  get hasOld(): boolean {
    return this.#shard.isLed && this.#shard.state.derived.isPassDue;
  }

  /** The segments with most garbage. */
  emptiest(gradeMin: number): Promise<Offer | null> {
    return this.#offer(this.#graded, gradeCount - 1, gradeMin, (page) =>
      page.filter(({ list }) => 2 * list > (page[0]?.list ?? 0)).map(({ segment }) => segment),
    );
  }

  joinable(): Promise<Offer | null> {
    const { planner } = this.#parts.store;
    // A segment that mixes kinds would have the drawbacks of each.
    const kindOf = (one: Segment): string =>
      [one.hasOwnCode && [one.k, one.m], planner.classOf(one), one.isOfCache, one.isIndexed ?? Number(one.isShared), isCold(one)].join();
    return this.#offer(this.#small, smallList, smallList, (page) => {
      const segments = page.map(({ segment }) => segment);
      return Array.from(Map.groupBy(segments, kindOf).values(), planJoin).find(({ length }) => length > 0) ?? [];
    });
  }

  async #offer(pass: Pass, listMax: number, listMin: number, choose: (page: readonly Listed[]) => Segment[]): Promise<Offer | null> {
    const { state } = this.#shard;
    const [nowMs, changeCount] = [this.#parts.clock.monotonicMs(), state.derived.changeCount("g")];
    const { planner } = this.#parts.store;
    const isSame = changeCount === pass.changeCount && (!pass.hasSkipped || planner === pass.planner);
    if (nowMs < pass.validUntilMs && isSame && listMin >= pass.listMin) return null;
    if (pass.after === null || pass.after.list < listMin) Object.assign(pass, newPass(), { changeCount, planner });
    const entries = await listWaste(state, pass.after ?? { list: listMax, id: 0 as SegmentId }, listMin, entriesPerPage);
    this.readCount += entries.length;
    const page = (await this.#withSegments(entries)).filter((one) => this.#canCopy(one));
    const segments = choose(page);
    if (segments.length === 0) {
      pass.hasSkipped ||= page.length < entries.length;
      pass.after = entries[entriesPerPage - 1] ?? null;
    }
    if (segments.length > 0 || pass.after !== null)
      return { shard: this, list: page[0]?.list ?? listMin, segments, gainShare: gainShareOf(segments) };
    [pass.listMin, pass.validUntilMs] = [listMin, pass.hasSkipped ? nowMs + retryMs : Infinity];
    return null;
  }

  /** A rescue or damage can leave entries that are wrong. They go. */
  async #withSegments(entries: readonly WasteEntry[]): Promise<Listed[]> {
    const { state } = this.#shard;
    const listed: Listed[] = [];
    const wrong: KvKey[] = [];
    for (const entry of entries) {
      const segment = readSound(state, segmentDamage(entry.id), () => state.segment(entry.id), skipDamaged);
      if (segment === undefined) continue;
      if (segment !== null && wasteListsOf(segment, segment.liveBytes).includes(entry.list)) listed.push({ ...entry, segment });
      else if (state.derived.has(wasteKey(entry))) wrong.push(wasteKey(entry));
    }
    if (wrong.length > 0) await this.#shard.commit(mendKeys(wrong), `shard ${this.#shard.id} rejected its lists of waste`);
    return listed;
  }

  #canCopy({ segment, list }: Listed): boolean {
    const { compactor, goals, store } = this.#parts;
    const { layout } = store.planner;
    if (layout === null || compactor.isResting(segment.id) || !goals.canCopy(segment)) return false;
    return (
      store.planner.tolerance(segment).drives >= 0 &&
      (segment.hasOwnCode === true || isCheaperAs(segment, codeForGain(store.planner, segment, layout), list === smallList))
    );
  }
}
