/**
 * The evictor's work, from the lists and queues of the shards.
 *
 * A list has its segments in the order of their birth. The front hand moves through it as fast as
 * segments leave. The back hand circles over what has stayed behind it: data that was in use,
 * pinned or fetched. Both fill a pool, whose oldest and largest go first. So the choice is exact
 * while all segments fit the pool, and each eviction reads a few records at any size.
 */
import type { SegmentId } from "@cfs/core";
import {
  holdingsKey,
  isCandidate,
  lacksCopy,
  listDerived,
  segmentOfKey,
  skipDamaged,
  storedBytesOf,
  tierListKey,
  tierListRange,
} from "@cfs/namespace";
import type { Segment, TaskChange, TierList } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { snapshotAgeOf } from "../bucket/catalog.ts";
import { PolicyLookup } from "../policies/policy-lookup.ts";
import { ended, segmentOfTask } from "../policies/policy-queues.ts";
import type { TierContext } from "../tier-context.ts";
import { Bookmarks } from "./bookmarks.ts";
import { isAged } from "./choice.ts";
import type { Choice, SegmentWork } from "./choice.ts";
import { ageOf, byWeight, snapshotTimes } from "./segment-ages.ts";
import type { AgedSegment, SnapshotTimes } from "./segment-ages.ts";
import type { Uploader } from "./uploader.ts";

interface ListedChoiceParts {
  readonly tier: TierContext;
  readonly uploader: Pick<Uploader, "unreadable">;
  /** Later uses than the inodes show. */
  readonly usedMs: ReadonlyMap<SegmentId, number>;
}

/** One list of one shard. */
interface Source {
  readonly shard: Shard;
  readonly list: "drivesOnly" | "both";
  readonly sizeBytes: number;
}

const segmentsPerPage = 256;
const forcedPerRound = 2_048;
const endOfIds = Number.MAX_SAFE_INTEGER;
/** Of the time, for filling the pool; a tenth of it while nothing changes and nothing is found. */
const rankShare = 1 / 4;
/** A long list of young data is read so often in the time that data needs to get old. */
const passesPerAge = 8;

export class ListedChoice implements Choice {
  readonly #parts: ListedChoiceParts;
  readonly #poolMax: number;
  readonly #hands: Readonly<Record<Source["list"], Bookmarks>>;
  readonly #aging: Bookmarks;
  /** How the shard and the settings were when all its first forced segments waited for a set. */
  readonly #waiting = new WeakMap<Shard, string>();
  #lastRank = { beganMs: 0, tookMs: 0, changeCount: 0 };
  #fruitlessBytes = 0;
  #nextAgingMs = 0;
  ranked: AgedSegment[] = [];
  isExhausted = false;

  constructor(parts: ListedChoiceParts, poolMax = 8_192) {
    this.#parts = parts;
    this.#poolMax = poolMax;
    this.#hands = { drivesOnly: new Bookmarks(parts.tier, "hands0"), both: new Bookmarks(parts.tier, "hands1") };
    this.#aging = new Bookmarks(parts.tier, "aging");
  }

  async rank(): Promise<void> {
    const { tier } = this.#parts;
    const [beganMs, { changeCount }, last] = [tier.clock.monotonicMs(), tier, this.#lastRank];
    const isIdle = this.isExhausted && changeCount === last.changeCount;
    if (beganMs < last.beganMs + ((isIdle ? 10 : 1) * last.tookMs) / rankShare) return;
    const all = tier.engine.shards.list.filter(({ state }) => state.usage().fragmentBytes > 0).flatMap(sourcesOf);
    // In cache mode the next set uploads the others.
    const sources = all.filter(({ list }) => list === "both" || tier.settings.options.mode === "tiered");
    const totalBytes = bytesOf(sources);
    const [times, lookup] = [await snapshotTimes(tier), new PolicyLookup(tier.engine)];
    const idleMs = (id: SegmentId): number => Math.max(1, times.nowMs - (this.#parts.usedMs.get(id) ?? 0));
    const pool = new Map(this.ranked.map((one) => [one.id, { ...one, ageMs: Math.min(one.ageMs, idleMs(one.id)) }]));
    for (const hand of ["front", "back"] as const) {
      const wanted = Math.max(this.#poolMax - pool.size, hand === "back" ? this.#poolMax / 8 : 0);
      for (const source of wanted === 0 ? [] : sources) {
        // The minimum also gets past a wrong sum.
        const count = Math.max(Math.min(8, wanted), Math.ceil((wanted * source.sizeBytes) / Math.max(1, totalBytes)));
        for await (const segment of this.#move(source, hand, count)) {
          const aged = (await lookup.ofSegment(segment.id)) === "flash" ? null : await this.#ageOf(source.shard, segment, times);
          if (aged !== null) pool.set(aged.id, aged);
          this.#fruitlessBytes += segment.liveBytes;
          await tier.breathe();
        }
      }
    }
    this.ranked = [...pool.values()].sort(byWeight).slice(0, this.#poolMax).reverse();
    if (pool.size > 0) this.#fruitlessBytes = 0;
    this.isExhausted = pool.size === 0 && this.#fruitlessBytes >= totalBytes && bytesOf(all) === totalBytes;
    this.#lastRank = { beganMs, tookMs: tier.clock.monotonicMs() - beganMs, changeCount };
  }

  async *#move({ shard, list }: Source, hand: "front" | "back", count: number): AsyncGenerator<Segment, void> {
    const marks = this.#hands[list];
    let [front = 0, back = 0] = marks.of(shard);
    let readCount = 0;
    for (let left = count; left > 0; left -= segmentsPerPage) {
      const [after, last] = hand === "front" ? [front, endOfIds] : [back, front];
      const { segments, next } = await this.#page(shard, list, { after, last }, Math.min(left, segmentsPerPage));
      yield* segments;
      readCount += segments.length;
      if (hand === "front") front = next ?? segments.at(-1)?.id ?? front;
      else back = next ?? 0;
      if (next === null) break;
    }
    // The circles of the back hand must not keep an idle cluster making sets.
    await marks.set(shard, [front, back], hand === "front" ? readCount : 0);
  }

  async #page({ state }: Shard, list: TierList, { after, last }: { after: number; last: number }, limit: number) {
    this.#parts.tier.mustBeOpen();
    const range = { ...tierListRange(list), end: `${tierListKey(list, Math.max(after, last))}\0` };
    const { entries, next } = await listDerived(state, range, tierListKey(list, after), limit, skipDamaged);
    await state.prefetch(entries, ({ segment }) => {
      for (const { ino, index } of state.references.homesOf(segment.id)) if (state.region(ino, index) !== null) state.inode(ino);
    });
    return { segments: entries.map(({ segment }) => segment), next: next === null ? null : segmentOfKey(next) };
  }

  #ageOf({ state }: Shard, segment: Segment, times: SnapshotTimes): Promise<AgedSegment | null> {
    return ageOf(state, segment, this.#parts.usedMs.get(segment.id) ?? 0, times);
  }

  async unpinned(ids: readonly SegmentId[]): Promise<SegmentId[]> {
    const { tier } = this.#parts;
    const lookup = new PolicyLookup(tier.engine);
    const free: SegmentId[] = [];
    for (const id of ids) {
      if ((await lookup.ofSegment(id)) !== "flash") free.push(id);
      await tier.breathe();
    }
    return free;
  }

  async isForced(id: SegmentId): Promise<boolean> {
    const { engine } = this.#parts.tier;
    return engine.shards.ofSegment(id).state.tierTasks.isWatching && (await new PolicyLookup(engine).ofSegment(id)) === "s3";
  }

  async withForced(evict: SegmentWork): Promise<void> {
    const { tier, uploader } = this.#parts;
    const lookup = new PolicyLookup(tier.engine);
    const due: SegmentId[] = [];
    const ends: [Shard, () => TaskChange[]][] = [];
    for (const shard of tier.engine.shards.list.filter(({ state }) => state.tierTasks.isWatching)) {
      const mark = `${shard.appliedIndex} ${tier.settings.revision} ${uploader.unreadable.size}`;
      if (this.#waiting.get(shard) === mark || due.length >= forcedPerRound) continue;
      const tasks = await shard.state.tierTasks.list("leaving", forcedPerRound - due.length);
      const forced = new Map<object, SegmentId>();
      for (const [at, task] of tasks.entries()) {
        const id = segmentOfTask(shard, task);
        const segment = id && shard.state.segment(id);
        await tier.breathe();
        if (!segment || uploader.unreadable.has(segment.id) || isForCompactor(segment) || (await lookup.ofSegment(segment.id)) !== "s3")
          continue;
        // Sets upload in the same order, so the rest waits too.
        if (lacksCopy(segment) && tier.settings.options.mode === "cache") tasks.length = at;
        else forced.set(task, segment.id);
      }
      due.push(...forced.values());
      if (tasks.length === 0) this.#waiting.set(shard, mark);
      // A segment whose blob was lost leaves after its next upload.
      const staysDue = (id: SegmentId | undefined): boolean =>
        id !== undefined && [shard.state.segment(id)].some((one) => one && lacksCopy(one));
      ends.push([shard, () => tasks.flatMap((task) => (staysDue(forced.get(task)) ? [] : ended(task)))]);
    }
    await evict(due);
    await Promise.all(ends.map(([shard, changes]) => tier.commitIn(shard, changes())));
  }

  async withAged(upload: SegmentWork): Promise<void> {
    const { tier } = this.#parts;
    if (tier.clock.monotonicMs() < this.#nextAgingMs) return;
    const times = await snapshotTimes(tier);
    const due: SegmentId[] = [];
    const steps = [];
    for (const shard of tier.engine.shards.list) {
      const step = due.length < segmentsPerPage ? await this.#age(shard, times, due) : null;
      if (step !== null) steps.push({ shard, ...step });
    }
    await upload(due);
    for (const { shard, numbers, count } of steps) await this.#aging.set(shard, numbers, count);
    const isGoingOn = due.length >= segmentsPerPage || steps.some(({ numbers: [cursor] }) => cursor !== 0);
    this.#nextAgingMs = isGoingOn ? 0 : tier.clock.monotonicMs() + tier.settings.options.intervalMs;
  }

  /** One page of a pass over the segments without a copy. Null while no pass is due. */
  async #age(shard: Shard, times: SnapshotTimes, due: SegmentId[]): Promise<{ numbers: number[]; count: number } | null> {
    const { options } = this.#parts.tier.settings;
    const { nowMs, lastOldCut } = times;
    const [after = 0, longPassMs = 0, firstDueMs = 0, ...seen] = this.#aging.of(shard);
    const ageMs = Math.min(options.ageMs, snapshotAgeOf(options) || Infinity);
    const facts = [options.ageMs, ageMs, lastOldCut, shard.state.superblock()?.nextSegment ?? 0, sourcesOf(shard)[0]?.sizeBytes ?? 0];
    const isResting = Math.abs(nowMs - longPassMs) < ageMs / passesPerAge && longPassMs > 0 && seen[0] === facts[0] && seen[1] === facts[1];
    if (after === 0 && (isResting || (nowMs < firstDueMs && seen.join() === facts.join()))) return null;
    const { segments, next } = await this.#page(shard, "drivesOnly", { after, last: endOfIds }, segmentsPerPage);
    let dueMs = after === 0 ? Infinity : firstDueMs;
    for (const segment of segments) {
      const aged = await this.#ageOf(shard, segment, times);
      await this.#parts.tier.breathe();
      if (aged !== null && isAged(aged, options)) due.push(segment.id);
      // Also for one that is due, because its upload can leave it out.
      dueMs = Math.min(dueMs, nowMs + (aged === null || isAged(aged, options) ? ageMs / passesPerAge : options.ageMs - aged.ageMs));
    }
    const numbers = after === 0 ? [next ?? 0, 0, dueMs, ...facts] : [next ?? 0, nowMs, dueMs, ...seen];
    return { numbers, count: after === 0 ? 0 : segmentsPerPage };
  }
}

function sourcesOf(shard: Shard): Source[] {
  const sums = shard.state.derived.sum(holdingsKey);
  return (["drivesOnly", "both"] as const).map((list, at) => ({ shard, list, sizeBytes: Math.max(0, sums[at] ?? 0) }));
}

function bytesOf(sources: readonly Source[]): number {
  return sources.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** The collector has fetched it, and the compactor's copy will leave in its place. */
function isForCompactor(segment: Segment): boolean {
  return segment.generation > 1 && isCandidate(segment.liveBytes, storedBytesOf(segment));
}
