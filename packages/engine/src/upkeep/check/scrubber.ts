/**
 * The automatic scrub: verifies all fragments of this node's shards once in a period, and has the
 * wrong ones repaired. It takes one shard after the other, that with the oldest data first
 * (docs/adr/0069-automatic-scrub.md).
 *
 * Invariants: the recorded progress passes a segment only after its repairs have ended, and never
 * while a node with one of its fragments is away. While nothing is due, it reads and writes
 * nothing.
 */
import { CfsError, isScrubOverdue, scrubDueMs, scrubPeriodMsDefault, scrubRate, windowsOf } from "@cfs/core";
import type { Budget, Clock, Logger, SegmentId } from "@cfs/core";
import { listSegmentsToCheck, soundSegment } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { fragmentBlockBytes } from "@cfs/storage";
import type { Damage } from "@cfs/storage";
import type { OperationFigures } from "../../shards/operation-figures.ts";
import type { Rates } from "../../io/rates.ts";
import { mendDerived } from "../derived/mend-derived.ts";
import { needsAwayNode } from "../reclaim/rewriting.ts";
import type { Healer } from "../repair/healer.ts";
import { RateLimit } from "../repair/rate-limit.ts";
import type { Repairer } from "../repair/repairer.ts";
import type { Comparer } from "./comparer.ts";
import type { ScrubLedger } from "./scrub-ledger.ts";
import { verifyFragment } from "./verify-fragment.ts";
import type { FragmentSource } from "./verify-fragment.ts";

export interface ScrubberParts extends FragmentSource {
  readonly budget: Budget;
  readonly ledger: ScrubLedger;
  readonly comparer: Pick<Comparer, "lateAgeMs">;
  readonly repairer: Pick<Repairer, "drain">;
  readonly rates: Pick<Rates, "inBackground">;
  /** The scrub yields to the work of mounts, and to a rebuild. */
  readonly figures: Pick<OperationFigures, "bytesRead" | "bytesWritten" | "operations">;
  readonly healer: Pick<Healer, "progress">;
  /** Hears of the wrong fragments in some segments, when their repairs have ended. */
  readonly onScrubDamage?: ((found: { readonly damagedCount: number; readonly repairedCount: number }) => void) | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ScrubFigures {
  /** 0: the automatic scrub is off. */
  readonly periodMs: number;
  /** Of the oldest data that was not checked; 0 without data. */
  readonly ageMs: number;
  /** False while some data waits for its first scrub. */
  readonly isScrubbed: boolean;
  readonly isOverdue: boolean;
  readonly isRunning: boolean;
}

/** A pass through one shard. It goes on past the segments that need a node which is away. */
interface Pass {
  readonly beganMs: number;
  /** What the record of the shard has of it. */
  recorded: SegmentId | 0;
  reached: SegmentId | 0;
  /** In ascending order. The record stays in front of the first. */
  readonly skipped: SegmentId[];
}

/** Of one shard. With more, its pass waits. */
const skippedMax = 4_096;
/** The seeks for a segment take about as long as reading so much. */
const seekBytes = 256 << 10;
/** One segment at a time reaches these rates. */
const [diskBytesPerSecond, flashBytesPerSecond] = [16 << 20, 64 << 20];
/** While mounts work, the drives get this many times as long for them as the scrub has taken. */
const restTimes = 9;
const restMsMax = 5_000;
/** When a shard has come, the mounts come back first. */
export const scrubResumeMs: number = 5_000;

/** The time between two looks for work that is due. */
export function scrubLookMs(periodMs: number = scrubPeriodMsDefault): number {
  return Math.min(600_000, Math.max(250, (periodMs || scrubPeriodMsDefault) / 64));
}

function bytesOf({ places, fragmentBytes }: Segment): number {
  return places.length * (fragmentBytes + fragmentBlockBytes);
}

function costOf({ state }: Shard): number {
  const { fragmentBytes, segments } = state.usage();
  return fragmentBytes + segments * seekBytes;
}

export class Scrubber {
  readonly #parts: ScrubberParts;
  readonly #periodMs: number;
  readonly #limit: RateLimit;
  readonly #passes = new WeakMap<Shard, Pass>();
  #bytesPerSecond = 1;
  #seenUse = 0;
  #isFirstStep = true;
  #isRunning = false;
  checkedBytes = 0;
  /** Of the shard that is being read, about. */
  remainingBytes = 0;
  damagedCount = 0;

  constructor(parts: ScrubberParts, periodMs: number = scrubPeriodMsDefault) {
    this.#parts = parts;
    this.#periodMs = periodMs;
    this.#limit = new RateLimit(parts.clock, () => this.#bytesPerSecond);
  }

  get figures(): ScrubFigures {
    const { ledger } = this.#parts;
    const { nowMs } = ledger;
    const all = ledger.shards.map((shard) => ledger.of(shard));
    const ageMs = Math.max(this.#parts.comparer.lateAgeMs, ...all.map(({ checkedMs }) => nowMs - checkedMs));
    return {
      periodMs: this.#periodMs,
      ageMs,
      isScrubbed: all.every(({ isScrubbed }) => isScrubbed),
      isOverdue: isScrubOverdue(ageMs, this.#periodMs),
      isRunning: this.#isRunning,
    };
  }

  async step(): Promise<void> {
    // The first step only goes on with the work of earlier leaders. So a start writes nothing.
    if (!this.#isFirstStep) await this.#parts.ledger.look();
    this.#isFirstStep = false;
    const waiting = new Set<Shard>();
    try {
      for (let shard = this.#due(waiting); shard !== null && !this.#mustWait(shard); shard = this.#due(waiting)) {
        this.#isRunning = true;
        if ((await shard.turn(this.#pass.bind(this, shard))) !== true) waiting.add(shard);
      }
    } finally {
      this.#isRunning = false;
      this.remainingBytes = 0;
    }
  }

  /** The shard to read now, if any. It also sets the rate. */
  #due(waiting: ReadonlySet<Shard>): Shard | null {
    const { ledger } = this.#parts;
    if (this.#periodMs === 0) return null;
    const work = ledger.shards
      .map((shard) => ({ ...ledger.of(shard), shard, bytes: costOf(shard) }))
      .sort((one, other) => one.checkedMs - other.checkedMs);
    const totalBytes = work.reduce((sum, { bytes }) => sum + bytes, 0);
    this.#bytesPerSecond = scrubRate(totalBytes, this.#periodMs);
    const ready = work.filter(({ shard }) => !waiting.has(shard));
    if (ledger.nowMs >= scrubDueMs(ready, this.#periodMs, this.#bytesPerSecond)) return ready[0]?.shard ?? null;
    return ready.find(({ passed }) => passed !== 0)?.shard ?? null;
  }

  /** Then the scrub stops yielding, so that steady load cannot put it off for ever. */
  #isLate(shard: Shard): boolean {
    const { ledger } = this.#parts;
    return ledger.nowMs - ledger.of(shard).checkedMs > this.#periodMs;
  }

  #mustWait(shard: Shard): boolean {
    const { healer } = this.#parts;
    return this.#limit.isClosed || !shard.isLed || (healer.progress !== null && !this.#isLate(shard));
  }

  /** Returns false if the pass has to go on later. */
  async #pass(shard: Shard): Promise<boolean> {
    const { ledger, clock } = this.#parts;
    const pass = this.#passOf(shard);
    let savedMs = clock.monotonicMs();
    this.remainingBytes = shard.state.usage().fragmentBytes;
    while (!this.#mustWait(shard)) {
      const result = await this.#checkNext(shard, pass);
      if (result === "waits") break;
      if (result === "done") {
        if (shard.state.derived.isComplete) await this.#checkLists(shard);
        this.#passes.delete(shard);
        await ledger.scrubbed([shard], pass.beganMs);
        return true;
      }
      if (clock.monotonicMs() - savedMs < Math.min(60_000, scrubLookMs(this.#periodMs))) continue;
      await this.#record(shard, pass);
      // A long pass must not keep new data in other shards from getting its record.
      await ledger.look();
      savedMs = clock.monotonicMs();
      // A manual scrub has done the rest.
      if (ledger.of(shard).passed !== pass.recorded) return true;
    }
    if (!this.#limit.isClosed) await this.#record(shard, pass);
    return false;
  }

  /** It holds a snapshot of the state, so it takes a quarter of the time whatever the period is. */
  async #checkLists(shard: Shard): Promise<void> {
    const { clock, logger } = this.#parts;
    let beganMs = clock.monotonicMs();
    const rest = async (): Promise<void> => {
      await this.#limit.take((Math.min(restMsMax, 3 * (clock.monotonicMs() - beganMs)) * this.#bytesPerSecond) / 1000);
      if (this.#limit.isClosed) throw new CfsError("AGAIN", "the engine closes");
      beganMs = clock.monotonicMs();
    };
    await mendDerived(shard, rest, logger);
  }

  /** As many as the rate needs. The budgets of the drives' nodes bound their bytes. */
  get #segmentsAtOnce(): number {
    const { drivesOfNode } = this.#parts.segments;
    const neededCount = Math.ceil(this.#bytesPerSecond / (drivesOfNode.diskCount > 0 ? diskBytesPerSecond : flashBytesPerSecond));
    return Math.min(neededCount, windowsOf(this.#parts.budget, drivesOfNode).scrubFragments);
  }

  #passOf(shard: Shard): Pass {
    const { ledger } = this.#parts;
    const { passed, beganMs, checkedMs } = ledger.of(shard);
    const known = this.#passes.get(shard);
    if (known?.recorded === passed && known.skipped.length > 0 && checkedMs <= known.beganMs && known.beganMs <= ledger.nowMs) return known;
    const pass = { beganMs: passed === 0 ? ledger.nowMs : beganMs, recorded: passed, reached: passed, skipped: [] };
    this.#passes.set(shard, pass);
    return pass;
  }

  async #record(shard: Shard, pass: Pass): Promise<void> {
    const [skipped] = pass.skipped;
    const passed = skipped === undefined ? pass.reached : ((skipped - 1) as SegmentId);
    if (passed === pass.recorded) return;
    await this.#parts.ledger.advance(shard, { passed, beganMs: pass.beganMs });
    pass.recorded = passed;
  }

  /** The skipped segments come first, as soon as their nodes are back. */
  async #checkNext(shard: Shard, pass: Pass): Promise<"more" | "waits" | "done"> {
    const mustSkip = (segment: Segment): boolean => segment.liveBytes > 0 && needsAwayNode(this.#parts.segments, segment);
    const count = this.#segmentsAtOnce;
    const again = pass.skipped.slice(0, count).flatMap((id) => soundSegment(shard.state, id) ?? []);
    if (pass.skipped.length > 0 && !again.some(mustSkip)) {
      if (!(await this.#check(shard, again))) return "waits";
      pass.skipped.splice(0, count);
      return "more";
    }
    const page = pass.skipped.length < skippedMax ? await listSegmentsToCheck(shard.state, pass.reached, count) : [];
    if (page.length === 0) return pass.skipped.length === 0 ? "done" : "waits";
    // The status names the damaged ones.
    const segments = page.flatMap((record) => ("damage" in record ? [] : record));
    const { skipped = [], ready = [] } = Object.groupBy(segments, (segment) => (mustSkip(segment) ? "skipped" : "ready"));
    if (!(await this.#check(shard, ready))) return "waits";
    await this.#limit.take(skipped.length * fragmentBlockBytes);
    pass.skipped.push(...skipped.map(({ id }) => id));
    pass.reached = page.at(-1)?.id as SegmentId;
    return "more";
  }

  /** Returns false if some fragments could not be judged. */
  async #check(shard: Shard, all: readonly Segment[]): Promise<boolean> {
    const { rates, clock } = this.#parts;
    const segments = all.filter(({ liveBytes, places }) => liveBytes > 0 && places.length > 0);
    const bytes = segments.reduce((sum, segment) => sum + bytesOf(segment), 0);
    const fragments = segments.flatMap((segment) => segment.places.map((_, fragment) => ({ segment, fragment })));
    const readMs = clock.monotonicMs();
    const results = await rates.inBackground(bytes, () =>
      Promise.all(fragments.map(async (one) => ({ ...one, reason: await verifyFragment(this.#parts, one.segment, one.fragment) }))),
    );
    const tookMs = clock.monotonicMs() - readMs;
    if (this.#limit.isClosed || results.some(({ reason }) => reason?.code === "UNREACHABLE")) return false;
    this.checkedBytes += bytes;
    this.remainingBytes = Math.max(0, this.remainingBytes - bytes);
    // A drive that is lost has its own warning, and the healer rebuilds what it had.
    await this.#repair(results.flatMap(({ reason, ...one }) => (reason === null || reason.code === "NO_DEVICE" ? [] : { ...one, reason })));
    // Segments that only the bucket has cost a little too, so that their records are not read at
    // once.
    await this.#rest(shard, bytes + segments.length * seekBytes + all.length * fragmentBlockBytes, tookMs);
    return !this.#limit.isClosed;
  }

  async #repair(damages: readonly Damage[]): Promise<void> {
    const { segments, repairer, logger, onScrubDamage } = this.#parts;
    if (damages.length === 0) return;
    this.damagedCount += damages.length;
    for (const damage of damages) {
      const { segment, fragment, reason } = damage;
      const drive = segment.places[fragment]?.drive ?? null;
      logger.warn("the scrub has found a damaged fragment", { segment: segment.id, fragment, drive, reason: reason.message });
      // As after a read: it is queued for repair, and counts against its drive.
      segments.onDamage?.(damage);
    }
    await repairer.drain();
    let repairedCount = 0;
    for (const { segment, fragment } of damages) {
      if (this.#limit.isClosed) return;
      if ((await verifyFragment(this.#parts, segment, fragment)) === null) repairedCount++;
    }
    onScrubDamage?.({ damagedCount: damages.length, repairedCount });
  }

  /** Keeps the rate. While mounts work it halves it, and slows down further as the drives do. */
  async #rest(shard: Shard, costBytes: number, tookMs: number): Promise<void> {
    const { bytesRead, bytesWritten, operations } = this.#parts.figures;
    const use = [...operations.values()].reduce((sum, count) => sum + count, bytesRead + bytesWritten);
    const mustYield = use !== this.#seenUse && !this.#isLate(shard);
    this.#seenUse = use;
    const restBytes = (Math.min(restMsMax, restTimes * tookMs) * this.#bytesPerSecond) / 1000;
    await this.#limit.take(mustYield ? Math.max(2 * costBytes, restBytes) : costBytes);
  }

  close(): void {
    this.#limit.close();
  }
}
