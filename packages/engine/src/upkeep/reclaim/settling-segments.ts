/**
 * Large segments of one shard that wait for their copy until they stop losing data. A sequential
 * overwrite passes through every share of garbage, and ends with a segment that needs no copy.
 *
 * Invariant: a segment that never stops changing gets its turn too.
 */
import type { SegmentId } from "@cfs/core";
import { soundSegment } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import { turnShareOf } from "./waste-rules.ts";

export interface SettlingTimes {
  readonly quietMs: number;
  readonly waitMsMax: number;
}

interface Seen {
  readonly liveBytes: number;
  readonly dueMs: number;
  readonly latestMs: number;
}

const segmentsMax = 256;

export class SettlingSegments {
  readonly #times: SettlingTimes;
  /** In the order of `dueMs`. */
  readonly #seen = new Map<SegmentId, Seen>();

  constructor(times: SettlingTimes) {
    this.#times = times;
  }

  get isFull(): boolean {
    return this.#seen.size >= segmentsMax;
  }

  /** False: too many wait already. */
  add({ id, liveBytes }: Segment, nowMs: number): boolean {
    const { quietMs, waitMsMax } = this.#times;
    if (!this.#seen.has(id) && !this.isFull) this.#seen.set(id, { liveBytes, dueMs: nowMs + quietMs, latestMs: nowMs + waitMsMax });
    return this.#seen.has(id);
  }

  isDue(nowMs: number): boolean {
    return this.#seen.size > 0 && (this.#seen.values().next().value as Seen).dueMs <= nowMs;
  }

  /** Removes and returns those that have settled, for a turn of so many small segments. */
  take(state: Pick<KvState, "segment" | "noteDamage">, nowMs: number, countMax: number): Segment[] {
    const settled: Segment[] = [];
    let count = 0;
    for (const [id, seen] of this.#seen) {
      if (seen.dueMs > nowMs || count >= countMax) break;
      this.#seen.delete(id);
      const segment = soundSegment(state, id);
      if (segment === null || segment.liveBytes === 0) continue;
      if (segment.liveBytes !== seen.liveBytes && nowMs < seen.latestMs) {
        this.#seen.set(id, { ...seen, liveBytes: segment.liveBytes, dueMs: nowMs + this.#times.quietMs });
        continue;
      }
      settled.push(segment);
      count += turnShareOf(segment);
    }
    return settled;
  }
}
