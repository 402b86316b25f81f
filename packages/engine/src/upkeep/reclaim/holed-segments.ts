/**
 * Gives the compactor the large segments with a part that would be thin as a segment of its own
 * (docs/adr/0096-garbage.md). Truncates, holes and long overwrites leave them.
 *
 * Invariant: a step copies one turn at most, and none while space is short. The collector then
 * takes these segments by their grades, within the reserve.
 */
import type { SegmentId } from "@cfs/core";
import { holedRange, mayBeHoled, segmentOfKey, soundSegment } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Compactor } from "./compactor.ts";
import type { GarbageCollector } from "./garbage-collector.ts";
import { QueueCursor, segmentQueue } from "./queue-cursor.ts";
import { needsAwayNode } from "./rewriting.ts";
import type { Rewriting } from "./rewriting.ts";
import { SettlingSegments } from "./settling-segments.ts";
import { hasThinPart } from "./waste-rules.ts";

export interface HoledSegmentsParts extends Pick<Rewriting, "shards" | "store" | "goals" | "isTroubled" | "clock"> {
  readonly compactor: Pick<Compactor, "compactForGain" | "segmentsPerTurn" | "hasSpaceFor">;
  readonly collector: Pick<GarbageCollector, "takesThin" | "isAwaited">;
}

interface Place {
  readonly cursor: QueueCursor;
  readonly settling: SettlingSegments;
  /** The rest of the last page. */
  ids: SegmentId[];
  nextLapMs: number;
}

const times = { quietMs: 15_000, waitMsMax: 600_000 } as const;
const [lapEveryMs, retryMs] = [5_000, 60_000];
/** Segments with scattered garbage stay in the queue, and can be millions. */
const recordsPerStep = 64;

export class HoledSegments {
  readonly #parts: HoledSegmentsParts;
  readonly #places = new WeakMap<Shard, Place>();
  /** The shards take turns in both. */
  readonly #next = { search: 0, copy: 0 };
  #isClosed = false;

  constructor(parts: HoledSegmentsParts) {
    this.#parts = parts;
  }

  #placeOf(shard: Shard): Place {
    if (!this.#places.has(shard)) {
      const cursor = new QueueCursor(segmentQueue(shard, holedRange));
      this.#places.set(shard, { cursor, settling: new SettlingSegments(times), ids: [], nextLapMs: this.#nowMs + lapEveryMs });
    }
    return this.#places.get(shard) as Place;
  }

  get #nowMs(): number {
    return this.#parts.clock.monotonicMs();
  }

  /** It counts as holed wherever its garbage lies. This is only a hint, and is kept in memory. */
  suggest(segment: Segment): void {
    this.#placeOf(this.#parts.shards.ofSegment(segment.id)).settling.add(segment, this.#nowMs);
  }

  async step(): Promise<void> {
    const [{ list }, nowMs] = [this.#parts.shards, this.#nowMs];
    for (let [count, leftCount] = [0, recordsPerStep]; count < list.length && leftCount > 0 && !this.#isClosed; count++) {
      const shard = list[this.#next.search++ % list.length] as Shard;
      if (this.#isSearchDue(shard, nowMs)) leftCount -= (await shard.turn(() => this.#search(shard, leftCount))) ?? 0;
    }
    for (let count = 0; count < list.length && !this.#isClosed; count++) {
      const shard = list[this.#next.copy++ % list.length] as Shard;
      if (!shard.isLed || !this.#placeOf(shard).settling.isDue(nowMs)) continue;
      if (!this.#mayCopy || (await shard.turn(() => this.#copy(shard)))) return;
    }
  }

  #isSearchDue(shard: Shard, nowMs: number): boolean {
    const { cursor, settling, ids, nextLapMs } = this.#placeOf(shard);
    if (!shard.isLed || settling.isFull) return false;
    return ids.length > 0 || cursor.isInLap || (nowMs >= nextLapMs && cursor.isDue(nowMs) && shard.state.derived.isComplete);
  }

  /** Resolves with the number of records that it has read. */
  async #search(shard: Shard, countMax: number): Promise<number> {
    const place = this.#placeOf(shard);
    if (place.ids.length === 0) place.ids = (await place.cursor.next(this.#nowMs)).map(segmentOfKey);
    place.nextLapMs = this.#nowMs + lapEveryMs;
    let count = 0;
    for (; count < countMax && place.ids.length > 0 && !place.settling.isFull; count++) {
      const segment = soundSegment(shard.state, place.ids.shift() as SegmentId);
      if (segment === null || !mayBeHoled(segment) || !hasThinPart(segment)) continue;
      place.settling.add(segment, this.#nowMs);
      // Its copy may fail, or may not pay with the drives of that moment.
      place.cursor.comeBackAt(this.#nowMs + retryMs);
    }
    return count;
  }

  get #mayCopy(): boolean {
    const { compactor, collector, isTroubled } = this.#parts;
    return !isTroubled() && !collector.isAwaited && !collector.takesThin && compactor.hasSpaceFor(undefined, null);
  }

  /** False: none was ready. */
  async #copy(shard: Shard): Promise<boolean> {
    const { compactor, goals, store } = this.#parts;
    const ids = this.#placeOf(shard)
      .settling.take(shard.state, this.#nowMs, compactor.segmentsPerTurn)
      .filter((one) => mayBeHoled(one) && goals.canCopy(one) && !needsAwayNode(store, one) && store.planner.tolerance(one).drives >= 0)
      .map(({ id }) => id);
    if (ids.length > 0) await compactor.compactForGain(ids, false);
    return ids.length > 0;
  }

  close(): void {
    this.#isClosed = true;
  }
}
