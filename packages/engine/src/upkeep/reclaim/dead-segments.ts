/**
 * Frees the dead segments of one shard, a page at a time. It ends with the tenure.
 *
 * Invariant: fragments are freed only when the counters of their segment have been zero for a grace
 * time, and the proof has found no user. The record goes after them. Freeing twice is harmless, so
 * a crash in between only repeats it.
 */
import { CfsError, inParallel } from "@cfs/core";
import type { Clock, ErrorCode, Logger, SegmentId } from "@cfs/core";
import { candidateKey, deadRange, deadSumKey, listCandidates, segmentOfKey } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { SegmentStore } from "@cfs/storage";
import { referenceCountOf } from "./back-references.ts";
import { assertDead } from "./free-checks.ts";
import { GraceQueue } from "./grace-queue.ts";
import { entriesPerPage, segmentQueue } from "./queue-cursor.ts";
import type { SegmentProof } from "./segment-proof.ts";

export interface DeadSegmentsParts {
  readonly store: Pick<SegmentStore, "freeAll" | "isAway" | "isHere">;
  readonly proof: Pick<SegmentProof, "unneededAmong">;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** A segment without users stays as long as this is true. */
  readonly isHeld?: (segment: Segment) => boolean;
  /** Hears that the record of a segment went. */
  readonly onDropped: (id: SegmentId) => void;
  /** Some segments of a page stay for this reason. */
  readonly onFailure: (error: CfsError) => void;
  readonly logger: Logger;
}

/** Longer than any read that may still use the places. */
const graceMs = 3_000;
/** A proof reads about one region for each chunk. */
const chunksPerPage = 2_048;
const halfFreedMax = 4_096;
/** One container or one record can be the cause of these. */
const localFaults: ReadonlySet<ErrorCode> = new Set(["IO", "CORRUPT", "NO_SPACE", "NOT_PERMITTED", "ACCESS_DENIED"]);
/** The status warns at the third failure. */
export const retryMs: number = 20_000;
const singlesInParallel = 8;

export function localFault(reason: unknown): CfsError {
  if (reason instanceof CfsError && localFaults.has(reason.code)) return reason;
  throw reason;
}

export class DeadSegments {
  readonly #parts: DeadSegmentsParts;
  readonly #shard: Shard;
  readonly queue: GraceQueue<SegmentId>;
  /** Older rules: a node that is away still has fragments of these, so their records stay. */
  readonly #halfFreed = new Set<SegmentId>();

  constructor(parts: DeadSegmentsParts, shard: Shard) {
    this.#parts = parts;
    this.#shard = shard;
    this.queue = new GraceQueue(segmentQueue(shard, deadRange), graceMs);
  }

  /** Without the sums, only those that were seen. */
  get count(): number {
    return Math.max(this.#shard.state.derived.sum(deadSumKey)[0] ?? 0, this.queue.waitingCount);
  }

  get sizeBytes(): number {
    const { state } = this.#shard;
    if (state.derived.isComplete) return Math.max(0, state.derived.sum(deadSumKey)[1] ?? 0);
    const { segments, segmentStoredBytes } = state.usage();
    return Math.ceil((this.count * segmentStoredBytes) / Math.max(1, segments));
  }

  /** A record that cannot be read keeps its fragments, and holds up no other. */
  #dead(id: SegmentId): Segment | null {
    try {
      const segment = this.#shard.state.segment(id);
      return segment?.liveBytes === 0 ? segment : null;
    } catch (reason) {
      this.#parts.onFailure(localFault(reason));
      this.queue.cursor.comeBackAt(this.#parts.clock.monotonicMs() + retryMs);
      return null;
    }
  }

  /** Begins the grace time of the next page. True if more are likely to follow. */
  async admit(): Promise<boolean> {
    const { clock } = this.#parts;
    const { queue } = this;
    const ids = (await queue.next(clock.monotonicMs())).map(segmentOfKey);
    await this.#shard.state.prefetch(ids, (id, state) => state.segment(id));
    const dead = ids.filter((id) => queue.has(id) || this.#dead(id) !== null);
    const nowMs = clock.monotonicMs();
    for (const id of dead) queue.add(id, nowMs);
    return (await this.#dropCandidates()) || (dead.length > 0 && queue.cursor.isInLap);
  }

  /** Their list is of no use beside the derived keys. */
  async #dropCandidates(): Promise<boolean> {
    const { state, id } = this.#shard;
    const keys = state.derived.isComplete ? (await listCandidates(state, 0, entriesPerPage)).map(candidateKey) : [];
    if (keys.length > 0) await this.#shard.commit({ type: "reclaim", step: { kind: "unlist", keys } }, `shard ${id} kept its candidates`);
    return keys.length > 0;
  }

  /** Resolves with those whose record has gone. */
  async freeRipe(): Promise<Segment[]> {
    const page: Segment[] = [];
    let chunkCount = 0;
    for (const id of this.queue.ripe(this.#parts.clock.monotonicMs())) {
      if (chunkCount >= chunksPerPage) break;
      const segment = this.#dead(id);
      if (segment === null) this.#forget(id);
      else page.push(segment);
      chunkCount += segment?.chunks.length ?? 0;
    }
    if (page.length === 0) return [];
    try {
      return await this.#free(await this.#prove(page));
    } finally {
      this.#putOff(page.filter(({ id }) => this.queue.has(id)));
    }
  }

  /** Up to half a page is tried in each round. The others wait for the next lap. */
  #putOff(staying: readonly Segment[]): void {
    let chunkCount = 0;
    for (const [at, { id, chunks }] of staying.entries()) {
      if ((chunkCount += chunks.length) <= chunksPerPage / 2 && at < entriesPerPage / 2) continue;
      this.queue.delete(id);
      this.queue.cursor.comeBackAt(0);
    }
  }

  /** After a fault each segment gets its own attempt. Otherwise one would hold up all deletes. */
  async #despiteFaults<Result>(
    page: readonly Segment[],
    work: (part: readonly Segment[]) => Promise<readonly Result[]>,
  ): Promise<readonly Result[]> {
    const whole = await work(page).catch(localFault);
    if (!(whole instanceof CfsError)) return whole;
    const { clock, logger, onFailure } = this.#parts;
    const results: Result[] = [];
    await inParallel(page, singlesInParallel, async (segment) => {
      const own = await work([segment]).catch(localFault);
      if (own instanceof CfsError) this.queue.delete(segment.id);
      else results.push(...own);
    });
    this.queue.cursor.comeBackAt(clock.monotonicMs() + retryMs);
    logger.warn("some deleted data was not freed; the server tries again", { shard: this.#shard.id, reason: whole.message });
    onFailure(whole);
    return results;
  }

  #forget(id: SegmentId): void {
    this.queue.delete(id);
    this.#halfFreed.delete(id);
  }

  #waitsForNode({ places }: Segment): boolean {
    return !this.#shard.state.references.areKept && places.some(({ drive }) => this.#parts.store.isAway(drive));
  }

  async #prove(page: readonly Segment[]): Promise<SegmentId[]> {
    const { proof, isHeld } = this.#parts;
    const free = page.filter((segment) => isHeld?.(segment) !== true);
    // A proof stays true, and the table that gave it is gone with the first fragments.
    const { proven = [], open = [] } = Object.groupBy(free, ({ id }) => (this.#halfFreed.has(id) ? "proven" : "open"));
    const unneeded = await this.#despiteFaults(open, (part) => proof.unneededAmong(this.#shard.state, part));
    return [...unneeded, ...proven.filter((segment) => !this.#waitsForNode(segment)).map(({ id }) => id)];
  }

  async #free(ids: readonly SegmentId[]): Promise<Segment[]> {
    const { store, onDropped } = this.#parts;
    const shard = this.#shard;
    const segments = this.freeableAmong(ids);
    if (segments.length === 0) return [];
    const waiting = new Set(segments.filter((segment) => this.#waitsForNode(segment)));
    const drives = new Set(segments.flatMap(({ places }) => places.map(({ drive }) => drive)));
    const wasHere = new Set([...drives].filter((drive) => store.isHere(drive)));
    const freed = await this.#despiteFaults(segments, (part) => this.#freeFragments(part));
    if (freed.length === 0) return [];
    const { staying = [], going = [] } = Object.groupBy(freed, (segment) => (waiting.has(segment) ? "staying" : "going"));
    for (const { id } of staying) if (this.#halfFreed.size < halfFreedMax) this.#halfFreed.add(id);
    if (shard.state.references.areKept) {
      const absentDrives = [...drives].filter((drive) => !wasHere.has(drive) || !store.isHere(drive));
      const step = { kind: "drop", segments: going.map(({ id }) => id), absentDrives } as const;
      await shard.commit({ type: "reclaim", step }, `shard ${shard.id} kept its dead segments`);
    } else await Promise.all(going.map(({ id }) => shard.run({ type: "dropSegment", segment: id })));
    const dropped = going.filter(({ id }) => shard.state.segment(id) === null);
    for (const { id } of dropped) {
      this.#forget(id);
      onDropped(id);
    }
    return dropped;
  }

  /** As the records are now. A test plants a bug here. */
  freeableAmong(ids: readonly SegmentId[]): Segment[] {
    const dead = ids.flatMap((id) => this.#dead(id) ?? []);
    return dead.filter((segment) => this.#isUncounted(segment) && this.#parts.isHeld?.(segment) !== true);
  }

  /** It looks again, because the second attempt after a fault comes in a later turn. */
  async #freeFragments(part: readonly Segment[]): Promise<Segment[]> {
    const { store, clock, isHeld = () => false } = this.#parts;
    // A replica that does not lead can be replaced during a proof, which then finds no user.
    this.#shard.mustLead();
    const ids = new Set(this.freeableAmong(part.map(({ id }) => id)).map(({ id }) => id));
    const segments = part.filter(({ id }) => ids.has(id));
    const nowMs = clock.monotonicMs();
    assertDead(this.#shard, segments, { isHeld, mayBeRead: ({ id }) => !this.queue.isRipe(id, nowMs) });
    await store.freeAll(...segments);
    return segments;
  }

  #isUncounted(segment: Segment): boolean {
    if (referenceCountOf(segment) === 0) return true;
    this.#shard.state.noteDamage(`segment ${segment.id} has no live bytes, but its chunks count references`);
    return false;
  }
}
