/**
 * Gives the compactor the segments that are more than half garbage, the emptiest of each shard
 * first. One turn follows the other, unless programs write: then each shard gets one in a step.
 * A large segment settles first.
 */
import { isDefect } from "@cfs/core";
import type { Clock, SegmentId } from "@cfs/core";
import { isLarge, isThin, segmentOfKey, soundSegment, thinRange } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import type { Compactor } from "./compactor.ts";
import type { GarbageCollector } from "./garbage-collector.ts";
import { QueueCursor, segmentQueue } from "./queue-cursor.ts";
import { SettlingSegments } from "./settling-segments.ts";
import { turnShareOf } from "./waste-rules.ts";

export interface ThinSegmentsParts {
  readonly shards: Pick<Shards, "list">;
  readonly compactor: Pick<Compactor, "compact" | "isReadyFor" | "segmentsPerTurn" | "hasSpaceFor">;
  readonly collector: Pick<GarbageCollector, "takesThin" | "isAwaited">;
  /** By all mounts of this node, since its start. */
  readonly writtenBytes: () => number;
  readonly isTroubled: () => boolean;
  readonly clock: Pick<Clock, "monotonicMs">;
}

interface Place {
  readonly cursor: QueueCursor;
  readonly settling: SettlingSegments;
  /** The rest of the last page. */
  ids: SegmentId[];
}

/** The other work of the compactor waits for so long at most. */
const stepMs = 4_000;
const retryMs = 1_000;
/** A stream stores a segment at least once in a second. */
const times = { quietMs: 3_000, waitMsMax: 30_000 } as const;
/** More than this in a step or its pause makes a node busy. */
const quietBytes = 1 << 20;

export class ThinSegments {
  readonly #parts: ThinSegmentsParts;
  readonly #places = new WeakMap<Shard, Place>();
  #writtenBytes = 0;
  #isClosed = false;

  constructor(parts: ThinSegmentsParts) {
    this.#parts = parts;
  }

  #placeOf(shard: Shard): Place {
    if (!this.#places.has(shard))
      this.#places.set(shard, { cursor: new QueueCursor(segmentQueue(shard, thinRange)), settling: new SettlingSegments(times), ids: [] });
    return this.#places.get(shard) as Place;
  }

  async step(): Promise<void> {
    const { shards, clock, writtenBytes } = this.#parts;
    const beginMs = clock.monotonicMs();
    // A segment that cannot be read stops only its own shard.
    const failures: unknown[] = [];
    let movedBytes: number;
    do {
      movedBytes = 0;
      for (const shard of shards.list) {
        const place = this.#placeOf(shard);
        if (this.#isClosed || !shard.isLed || (place.ids.length === 0 && !place.cursor.isDue(beginMs) && !place.settling.isDue(beginMs)))
          continue;
        movedBytes += (await shard.turn(() => this.#turn(shard, place)).catch((reason: unknown) => void failures.push(reason))) ?? 0;
      }
    } while (movedBytes > 0 && failures.length === 0 && clock.monotonicMs() < beginMs + stepMs && this.#isCalm);
    this.#writtenBytes = writtenBytes();
    if (failures.length > 0) throw failures.find(isDefect) ?? failures[0];
  }

  get #isCalm(): boolean {
    const { writtenBytes, collector, compactor, isTroubled } = this.#parts;
    return (
      writtenBytes() - this.#writtenBytes <= quietBytes && !collector.isAwaited && !isTroubled() && compactor.hasSpaceFor(undefined, null)
    );
  }

  async #turn({ state }: Shard, place: Place): Promise<number> {
    const { compactor, collector, clock } = this.#parts;
    if (place.ids.length === 0) place.ids = (await place.cursor.next(clock.monotonicMs())).map(segmentOfKey);
    const [nowMs, countMax] = [clock.monotonicMs(), compactor.segmentsPerTurn];
    if ((place.ids.length === 0 && !place.settling.isDue(nowMs)) || collector.takesThin) return 0;
    // Some may rest, or their copy may fail.
    place.cursor.comeBackAt(nowMs + retryMs);
    const thin = place.settling.take(state, nowMs, countMax).filter(isThin);
    for (let count = thin.reduce((sum, one) => sum + turnShareOf(one), 0); count < countMax && place.ids.length > 0;) {
      const id = place.ids.shift() as SegmentId;
      const segment = compactor.isReadyFor(id) && !thin.some((one) => one.id === id) ? soundSegment(state, id) : null;
      if (segment === null || !isThin(segment) || (isLarge(segment) && place.settling.add(segment, nowMs))) continue;
      thin.push(segment);
      count += turnShareOf(segment);
    }
    return thin.length === 0 || this.#isClosed ? 0 : await compactor.compact(thin);
  }

  close(): void {
    this.#isClosed = true;
  }
}
