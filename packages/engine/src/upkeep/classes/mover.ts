/**
 * Brings resting data to the code and the class of its directory (docs/adr/0079-wide-codes.md). It
 * surveys the parcels in the queue of each shard. A node with few segments, or under older rules,
 * surveys whole shards instead.
 *
 * Invariant: all data moves as the compactor's does. The old segment stays whole until the new one
 * is on all its drives and no file uses the old one.
 */
import { CfsError, progressOf } from "@cfs/core";
import type { Logger, Progress, SegmentId } from "@cfs/core";
import { soundSegment } from "@cfs/namespace";
import type { RestBytes, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Target } from "@cfs/storage";
import { byChunk } from "../reclaim/compactor.ts";
import type { Compactor } from "../reclaim/compactor.ts";
import type { ReferenceWalk } from "../reclaim/reference-walk.ts";
import { RestingSegments } from "../reclaim/resting-segments.ts";
import { needsAwayNode } from "../reclaim/rewriting.ts";
import type { Rewriting } from "../reclaim/rewriting.ts";
import type { SegmentCopy } from "../reclaim/segment-copy.ts";
import type { Finder } from "../repair/finder.ts";
import type { RateLimit } from "../repair/rate-limit.ts";
import { regionPages } from "../../shards/walk/pages.ts";
import { Walk } from "../../shards/walk/walk.ts";
import type { Goal, Goals } from "../../io/placement/goals.ts";
import { RestQueue } from "./rest-queue.ts";
import { Survey } from "./survey.ts";
import { noteSetback } from "../../shards/workers/worker-guard.ts";

export interface MoverParts extends Pick<Rewriting, "shards" | "store" | "isTroubled" | "clock"> {
  readonly goals: Goals;
  readonly compactor: Pick<Compactor, "inTurn" | "referencesOf" | "newCopy" | "leaveAlone" | "hasSpaceFor">;
  readonly references: Pick<ReferenceWalk, "isWanted">;
  readonly rate: RateLimit;
  readonly finder: Pick<Finder, "hasFewSegments">;
  /** Some segment has an own code, which a setting that is gone may have left. */
  readonly hasOwnCodes: () => boolean;
  readonly isStopped: () => boolean;
  readonly logger: Logger;
}

/** Bytes of files, before compression. */
export interface MoverFigures {
  /** It has not rested long enough, or a node with a part of it is away. */
  readonly waitingBytes: number;
  readonly dueBytes: number;
  /** The drives that it needs are full or missing, or it cannot be read. */
  readonly blockedBytes: number;
  /** Since this node began to serve. */
  readonly movedBytes: number;
}

interface Surveyed {
  readonly survey: Survey;
  readonly appliedIndex: number;
  readonly planner: unknown;
}

const regionsPerPage = 256;
/** Surveys take a twentieth of the time at most. */
const pauseTimes = 20;
/** A survey that took longer for each region has waited for something, which needs no pause. */
const regionMsMax = 0.05;
const pauseMsMin = 2_000;
/** A step moves parcels for so long, and no review waits longer. */
const stepMsMax = 60_000;
/** What could not move is tried again after this time. */
const retrySec = 60;
/** One walk finds the files of so many shared segments. */
const postponedMax = 256;
/** The other chunks of a segment move too if they would hold on to more dead space than this. */
const deadShareMax = 1 / 8;

export class Mover {
  readonly #parts: MoverParts;
  readonly #surveys = new Map<Shard, Surveyed>();
  readonly #queues = new Map<Shard, RestQueue>();
  #patrol = { count: 0, dueMs: 0 };
  #overruled: RestingSegments;
  #settingsNumber = 0;
  #pauseUntilMs = 0;
  #movedBytes = 0;
  #work: { readonly beganMs: number; readonly movedBytes: number } | null = null;
  readonly walk: Walk = new Walk();

  constructor(parts: MoverParts) {
    this.#parts = parts;
    this.#overruled = new RestingSegments(parts.clock);
  }

  drop(shard: Shard): void {
    this.#surveys.delete(shard);
    this.#queues.delete(shard);
  }

  get figures(): MoverFigures {
    const all = [
      ...Array.from(this.#surveys.values(), ({ survey }) => survey.figures),
      ...Array.from(this.#queues.values(), (one) => one.figures),
    ];
    const sumOf = (name: keyof RestBytes): number => all.reduce((sum, one) => sum + one[name], 0);
    return {
      waitingBytes: sumOf("waitingBytes"),
      dueBytes: sumOf("dueBytes"),
      blockedBytes: sumOf("blockedBytes"),
      movedBytes: this.#movedBytes,
    };
  }

  /** Null when nothing is due. */
  get progress(): Progress | null {
    const { dueBytes, movedBytes } = this.figures;
    if (this.#work === null || dueBytes === 0) return null;
    return progressOf(movedBytes - this.#work.movedBytes, dueBytes, this.#parts.clock.monotonicMs() - this.#work.beganMs);
  }

  get #mustYield(): boolean {
    return this.walk.isClosed || this.#parts.isStopped() || this.#parts.isTroubled();
  }

  async step(): Promise<void> {
    const { shards, goals, hasOwnCodes, clock } = this.#parts;
    const number = await goals.refresh();
    if (number !== this.#settingsNumber) {
      [this.#settingsNumber, this.#pauseUntilMs, this.#overruled] = [number, 0, new RestingSegments(clock)];
      this.#surveys.clear();
    }
    if (goals.arePlain && !hasOwnCodes()) return this.#rest();
    for (const { state } of shards.list) goals.ages.note(state.superblock()?.nextSegment ?? 1, clock.wallTime().sec);
    if (clock.monotonicMs() >= this.#pauseUntilMs) await this.#surveyAll();
    const isIdle = this.figures.dueBytes === 0 || this.#mustYield;
    this.#work = isIdle ? null : (this.#work ?? { beganMs: clock.monotonicMs(), movedBytes: this.#movedBytes });
    for (const [shard, { survey }] of this.#surveys)
      if (survey.due.size > 0 && !this.#mustYield) await shard.turn(() => this.#moveAll(shard, survey));
    await this.#moveQueued();
  }

  async #rest(): Promise<void> {
    this.#surveys.clear();
    for (const [shard, queue] of this.#queues) await shard.turn(() => queue.switchOff());
    this.#queues.clear();
  }

  #newSurvey({ state }: Shard): Survey {
    const { goals, store } = this.#parts;
    const survey: Survey = new Survey(state, goals, store.rooms.fragmentBytesMax, (id) => {
      if (this.#overruled.has(id)) this.#retryLater(survey);
      return this.#overruled.has(id);
    });
    return survey;
  }

  #queueOf(shard: Shard, hasFewSegments: boolean): RestQueue | undefined {
    const { rests, derived } = shard.state;
    const isWorthIt = (): boolean => !hasFewSegments && (derived.isComplete || derived.isPassDue) && shard.state.usage().segments > 0;
    if (!this.#queues.has(shard) && (rests.head.stamp !== 0 || isWorthIt())) {
      const [newSurvey, move] = [() => this.#newSurvey(shard), (survey: Survey) => this.#moveAll(shard, survey)];
      this.#queues.set(shard, new RestQueue({ ...this.#parts, shard, walk: this.walk, newSurvey, move }));
      this.#surveys.delete(shard);
    }
    return this.#queues.get(shard);
  }

  /** The shards take turns, parcel by parcel. Only one of them looks for work in vain. */
  async #moveQueued(): Promise<void> {
    const { clock } = this.#parts;
    const [all, beganMs] = [[...this.#queues], clock.monotonicMs()];
    if (all.length === 0 || this.#mustYield) return;
    all.some(([, queue]) => queue.beginRetry(retrySec * 1000 * all.length));
    const busy = all.filter(([, queue]) => queue.hasWork);
    for (let next; (next = busy.shift()) !== undefined && !this.#mustYield && clock.monotonicMs() < beganMs + stepMsMax;) {
      const [shard, queue] = next;
      if (this.#queues.delete(shard)) this.#queues.set(shard, queue);
      if (await shard.turn(() => queue.moveNext())) busy.push(next);
    }
    if (beganMs < this.#patrol.dueMs) return;
    const [shard, queue] = all[this.#patrol.count % all.length] as [Shard, RestQueue];
    if (!(await shard.turn(() => queue.patrol()))) this.#patrol = { count: this.#patrol.count + 1, dueMs: beganMs + retrySec * 1000 };
  }

  async #surveyAll(): Promise<void> {
    const { shards, store, finder, clock } = this.#parts;
    const [beganMs, countBefore] = [clock.monotonicMs(), this.walk.doneCount];
    const { hasFewSegments } = finder;
    for (const shard of shards.list) {
      if (!shard.isLed) continue;
      const queue = this.#queueOf(shard, hasFewSegments);
      if (queue !== undefined) {
        await shard.turn(() => queue.review(this.#settingsNumber));
        continue;
      }
      const [last, { appliedIndex, state }, { planner }] = [this.#surveys.get(shard), shard, store];
      if (
        last?.appliedIndex === appliedIndex &&
        last.planner === planner &&
        clock.wallTime().sec < Math.min(last.survey.dueSec, last.survey.retrySec)
      )
        continue;
      const survey = this.#newSurvey(shard);
      await shard.turn(() =>
        this.walk.run({
          pages: regionPages(state, regionsPerPage),
          step: async ({ items }) => items.forEach((one) => survey.add(one)),
          isWanted: () => shard.isLed,
        }),
      );
      if (shard.isLed) this.#surveys.set(shard, { survey, appliedIndex, planner });
    }
    const tookMs = Math.min(clock.monotonicMs() - beganMs, (this.walk.doneCount - countBefore) * regionMsMax);
    this.#pauseUntilMs =
      clock.monotonicMs() + Math.min(this.#queues.size > 0 ? stepMsMax : Infinity, Math.max(pauseMsMin, pauseTimes * tookMs));
  }

  #retryLater(survey: Survey): void {
    survey.retrySec = Math.min(survey.retrySec, this.#parts.clock.wallTime().sec + retrySec);
  }

  async #moveAll(shard: Shard, survey: Survey): Promise<void> {
    const { compactor, references, goals, store, rate } = this.#parts;
    const copy = compactor.newCopy((piece) => (this.#movedBytes += piece.lengthBytes));
    const isOutdated = async (): Promise<boolean> => this.#mustYield || (await goals.refresh()) !== this.#settingsNumber || !shard.isLed;
    // They count as due until their copy is stored.
    let taken: SegmentId[] = [];
    let postponedCount = 0;
    for (const id of survey.due.keys()) {
      if (await isOutdated()) return;
      const segment = soundSegment(shard.state, id);
      if (segment !== null && needsAwayNode(store, segment)) {
        // The return of the node changes the planner, which begins another survey.
        survey.settle(id, "waits");
        this.#retryLater(survey);
        continue;
      }
      const bytes = segment === null || segment.places.length === 0 ? 0 : segment.liveBytes;
      const verdict =
        segment === null || bytes === 0
          ? "stays"
          : references.isWanted(id)
            ? "later"
            : await compactor.inTurn(() => this.#move(segment, survey, copy));
      if (verdict === "later" && ++postponedCount === postponedMax) break;
      if (verdict === "later") continue;
      if (verdict !== "moves") {
        survey.settle(id, verdict);
        this.#retryLater(survey);
        continue;
      }
      const open = copy.sources;
      for (const one of [...taken, id]) if (!open.has(one)) survey.settle(one, "stays");
      taken = [...open];
      await rate.take(bytes);
    }
    if (await isOutdated()) return;
    await compactor.inTurn(() => copy.flush());
    for (const id of taken) survey.settle(id, "stays");
  }

  async #move(segment: Segment, survey: Survey, copy: SegmentCopy): Promise<Goal["verdict"] | "later"> {
    const { compactor, goals, store, logger } = this.#parts;
    if (store.planner.tolerance(segment).drives < 0) return "blocked";
    const references = await compactor.referencesOf(segment);
    if (references === "later") return "later";
    if (references.length === 0) return segment.liveBytes > 0 ? "blocked" : "stays";
    const chunks = byChunk(references).map((group) => ({ references: group, goal: goals.of(segment, group) }));
    const due = survey.joined.has(segment.id) ? chunks : chunks.filter(({ goal }) => goal.verdict === "moves");
    if (due.length === 0) {
      const verdict = chunks.find(({ goal }) => goal.verdict !== "stays")?.goal.verdict ?? "stays";
      if (verdict === "stays" && segment.isShared) this.#overruled.add(segment.id);
      return verdict;
    }
    // A full file system gets space back from a cheaper code, so that move may use the reserve.
    const saves = (to: Target): boolean =>
      due.length === chunks.length && to.m / to.k < segment.m / segment.k && store.planner.targets.hasReserveFor(to);
    if (!due.every(({ goal: { target } }) => target !== null && (compactor.hasSpaceFor(segment, target) || saves(target))))
      return "blocked";
    const dueBytes = due.reduce(
      (sum, { references: [first] }) => sum + (segment.chunks[first?.source.chunkIndex ?? 0]?.storedBytes ?? 0),
      0,
    );
    compactor.leaveAlone(segment.id);
    try {
      await copy.add(segment, segment.liveBytes - dueBytes < (1 - deadShareMax) * segment.segmentBytes ? chunks : due);
      return "moves";
    } catch (reason) {
      // Data that is lost must not hold up all that comes after it.
      if (!(reason instanceof CfsError) || reason.code !== "IO" || this.#mustYield) throw reason;
      logger.warn("a segment could not move to its code and class", { segment: segment.id, reason: reason.message });
      noteSetback(reason);
      return "blocked";
    }
  }

  close(): void {
    this.walk.close();
    this.#parts.rate.close();
  }
}
