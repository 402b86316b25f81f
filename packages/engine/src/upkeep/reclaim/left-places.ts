/**
 * Frees the places that the fragments of one shard have left: by a move, by an eviction, or by a
 * delete while their drive was absent. Whoever moves a fragment frees its old place, so most are
 * holes already. This queue outlasts a crash, and an absence of any length.
 *
 * Invariant: a place is freed only if the header there names the segment of the entry, and the
 * record of that segment does not name the place. So a wrong entry frees nothing that is in use.
 */
import { inParallel } from "@cfs/core";
import type { Clock, SegmentId } from "@cfs/core";
import { isSamePlace, keyAfter, leftPlaceKey, leftPlaceRange, parseLeftPlaceKey, shardOfSegment } from "@cfs/namespace";
import type { KvKey } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { PlacedFragment, SegmentStore } from "@cfs/storage";
import { retryMs } from "./dead-segments.ts";
import { assertLeft } from "./free-checks.ts";
import { GraceQueue } from "./grace-queue.ts";

export interface LeftPlacesParts {
  readonly store: Pick<SegmentStore, "freeJoined" | "isHere" | "isStored">;
  /** The drive has left the cluster for good. */
  readonly isRemoved: (drive: number) => boolean;
  readonly clock: Pick<Clock, "monotonicMs">;
}

/** Longer than any read, and than the mover of the fragment waits. */
const graceMs = 6_000;
const headersInParallel = 16;

export class LeftPlaces {
  readonly #parts: LeftPlacesParts;
  readonly #shard: Shard;
  readonly #queue: GraceQueue<KvKey>;
  /** Drives whose entries were passed over. */
  readonly #absent = new Set<number>();

  constructor(parts: LeftPlacesParts, shard: Shard) {
    this.#parts = parts;
    this.#shard = shard;
    this.#queue = new GraceQueue(
      { version: () => shard.state.references.leftChangeCount, list: (...page) => this.#list(...page) },
      graceMs,
    );
  }

  #isAbsent(drive: number): boolean {
    const isAbsent = !this.#parts.store.isHere(drive) && !this.#parts.isRemoved(drive);
    if (isAbsent) this.#absent.add(drive);
    return isAbsent;
  }

  hasWork(nowMs: number): boolean {
    for (const drive of this.#absent) if (!this.#isAbsent(drive) && this.#absent.delete(drive)) this.#queue.cursor.comeBackAt(0);
    return this.#queue.hasWork(nowMs);
  }

  /** An absent drive costs one record, however many entries it has. */
  async #list(after: KvKey | null, limit: number): Promise<KvKey[]> {
    const { references } = this.#shard.state;
    const keys: KvKey[] = [];
    for (let begin = after === null ? leftPlaceRange.begin : keyAfter(after); keys.length < limit;) {
      const [first] = await references.scanLeft({ begin, end: leftPlaceRange.end, limit: 1 });
      if (first === undefined) break;
      const { drive } = parseLeftPlaceKey(first.key);
      const end = leftPlaceKey({ drive: drive + 1, container: 0, offsetBytes: 0 });
      if (!this.#isAbsent(drive))
        for (const { key } of await references.scanLeft({ begin: first.key, end, limit: limit - keys.length })) keys.push(key);
      // A damaged key has no next drive.
      begin = end > first.key ? end : keyAfter(first.key);
    }
    return keys;
  }

  /** True if the next step has work at once. */
  async step(waitingMax: number): Promise<boolean> {
    const { clock, store, isRemoved } = this.#parts;
    const queue = this.#queue;
    if (!this.hasWork(clock.monotonicMs())) return false;
    const ripe = queue.ripe(clock.monotonicMs());
    for (const key of ripe) queue.delete(key);
    await this.#freeOrRetry(ripe);
    if (queue.waitingCount >= waitingMax) return ripe.length > 0;
    // A rebuild leaves one entry for each fragment of the lost drive. Nothing is freed there.
    const isGone = (drive: number): boolean => isRemoved(drive) && !store.isHere(drive);
    const keys = await queue.next(clock.monotonicMs());
    const { gone = [], waiting = [] } = Object.groupBy(keys, (key) => (isGone(parseLeftPlaceKey(key).drive) ? "gone" : "waiting"));
    for (const key of waiting) queue.add(key, clock.monotonicMs());
    await this.#freeOrRetry(gone);
    return ripe.length > 0 || queue.cursor.isInLap;
  }

  async #freeOrRetry(keys: readonly KvKey[]): Promise<void> {
    try {
      if (keys.length > 0) await this.#free(keys);
    } catch (reason) {
      this.#queue.cursor.comeBackAt(this.#parts.clock.monotonicMs() + retryMs);
      throw reason;
    }
  }

  /** A test plants a bug here. */
  isNamed({ segment, place }: PlacedFragment): boolean {
    return this.#shard.state.segment(segment as SegmentId)?.places.some((one) => isSamePlace(one, place)) === true;
  }

  async #free(ripe: readonly KvKey[]): Promise<void> {
    const { store } = this.#parts;
    const { state, id } = this.#shard;
    const entries = ripe.map((key) => ({ key, place: parseLeftPlaceKey(key) })).filter(({ place }) => !this.#isAbsent(place.drive));
    const fragments = entries.flatMap(({ key, place }) => {
      const left = store.isHere(place.drive) ? state.references.leftAt(key) : null;
      return left !== null && shardOfSegment(left.segment) === id - 1 ? [{ ...left, place }] : [];
    });
    const stored: typeof fragments = [];
    await inParallel(fragments, headersInParallel, async (fragment) => (await store.isStored(fragment)) && stored.push(fragment));
    this.#shard.mustLead();
    const unnamed = stored.filter((fragment) => !this.isNamed(fragment));
    assertLeft(this.#shard, unnamed);
    await store.freeJoined(unnamed);
    const keys = entries.filter(({ place }) => !this.#isAbsent(place.drive)).map(({ key }) => key);
    if (keys.length > 0) await this.#shard.commit({ type: "reclaim", step: { kind: "unlist", keys } }, `shard ${id} kept its left places`);
  }
}
