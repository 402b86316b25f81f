/**
 * Segments that are being written, and that no record names yet. A walk over the records cannot see
 * them. So a drive does not count as empty, and a fragment is no orphan, while one of them may
 * still get its record.
 *
 * Invariant: only the tenure that has numbered a segment proposes it. A sweep between two tenures
 * does not wait for this node.
 */
import { CfsError, pause, stretchOf } from "@cfs/core";
import type { Clock, SegmentId } from "@cfs/core";
import { shardOfSegment } from "@cfs/namespace";
import type { Command, NewSegment, Segment } from "@cfs/namespace";
import type { Tenure, Tenures } from "../../shards/tenures.ts";

/**
 * The command of a segment that has no record after this time was rejected, or its mount is gone.
 */
const givenUpMs = 60_000;
/** A sweep gives up sooner. That costs a second write of the data, and decides nothing else. */
const sweepPatienceMs = 10_000;
const lookMs = 100;
/** Segment numbers that an earlier leader may have used without logging them. */
const segmentGap = 4_096;

export class UnnamedSegments {
  readonly #tenures: Pick<Tenures, "at">;
  readonly #clock: Clock;
  /** The oldest first. Invariant: a segment enters once, before any fragment of it is stored. */
  readonly #beganMs = new Map<SegmentId, number>();
  /** By shard. Invariant: it only rises, also when the shard leaves and comes back. */
  readonly #nextNumbers = new Map<number, number>();
  /** Lower numbers are of earlier tenures. */
  readonly #floors = new WeakMap<Tenure, number>();
  /** By shard. Invariant: a segment below it is proposed only while it is in `#beganMs`. */
  #sweptBelow: ReadonlyMap<number, number> = new Map();
  /** Work that stores fragments for a record that exists. */
  readonly #placing = new Set<Promise<unknown>>();
  readonly #watchers = new Set<(id: SegmentId) => void>();

  constructor(tenures: Pick<Tenures, "at">, clock: Clock) {
    this.#tenures = tenures;
    this.#clock = clock;
  }

  /** A number that no record of the shard has had. UNREACHABLE if the shard has left this node. */
  nextNumber(shard: number): SegmentId {
    const tenure = this.#tenures.at(shard);
    if (tenure === undefined) throw new CfsError("UNREACHABLE", `shard ${shard} has left this server`);
    const least = this.#floors.has(tenure) ? 0 : (tenure.shard.state.superblock()?.nextSegment ?? 1) + segmentGap;
    const id = Math.max(least, this.#nextNumbers.get(shard) ?? 0);
    this.#floors.set(tenure, this.#floorOf(shard));
    this.#nextNumbers.set(shard, id + 1);
    return id as SegmentId;
  }

  #floorOf(shard: number): number {
    const tenure = this.#tenures.at(shard);
    return (tenure && this.#floors.get(tenure)) ?? this.#nextNumbers.get(shard) ?? 0;
  }

  add(id: SegmentId): void {
    this.#beganMs.set(id, this.#clock.monotonicMs());
    for (const watcher of this.#watchers) watcher(id);
  }

  /** Its write has failed. */
  delete(id: SegmentId): void {
    this.#beganMs.delete(id);
  }

  /** `work` stores new fragments of a segment, and ends only after its proposal of their places. */
  async whilePlacing<Result>(work: () => Promise<Result>): Promise<Result> {
    const placing = work();
    this.#placing.add(placing);
    return await placing.finally(() => this.#placing.delete(placing));
  }

  /** Undefined if the shard has left this node. */
  #recordOf(id: SegmentId): Segment | null | undefined {
    return this.#tenures.at(shardOfSegment(id))?.shard.state.segment(id);
  }

  /** Forgets those that have their record. Returns when the oldest of the others began. */
  prune(): number {
    const nowMs = this.#clock.monotonicMs();
    for (const [id, beganMs] of this.#beganMs) if (nowMs - beganMs > givenUpMs || this.#recordOf(id) !== null) this.delete(id);
    return this.#beganMs.values().next().value ?? nowMs;
  }

  /** Reports the segments that have no record now, and all later ones. */
  watch(watcher: (id: SegmentId) => void): Disposable {
    this.prune();
    for (const id of this.#beganMs.keys()) watcher(id);
    this.#watchers.add(watcher);
    return { [Symbol.dispose]: () => void this.#watchers.delete(watcher) };
  }

  /**
   * When this resolves, no further proposal names a fragment that was stored before the call.
   * `mustLast` ends the wait by throwing. A patient call gives no segment up early.
   */
  async settle(mustLast: () => void, isPatient = false): Promise<void> {
    const [ids, placing, beganMs] = [[...this.#beganMs.keys()], [...this.#placing], this.#clock.monotonicMs()];
    this.#sweptBelow = new Map(this.#nextNumbers);
    for (; ; await pause(this.#clock, lookMs)) {
      mustLast();
      this.prune();
      if (!isPatient && this.#clock.monotonicMs() - beganMs > sweepPatienceMs * stretchOf(this.#clock))
        for (const id of ids) this.delete(id);
      if (!ids.some((id) => this.#beganMs.has(id)) && !placing.some((one) => this.#placing.has(one))) return;
    }
  }

  /** Throws AGAIN if a sweep may have freed what the command names. A mount then writes again. */
  vet(command: Command): void {
    const id = newSegmentOf(command)?.id;
    if (id === undefined) return;
    if (id < this.#floorOf(shardOfSegment(id))) throw new CfsError("AGAIN", `segment ${id} was written before its shard left this server`);
    if (this.#beganMs.has(id) || id >= (this.#sweptBelow.get(shardOfSegment(id)) ?? 0)) return;
    throw new CfsError("AGAIN", `segment ${id} has waited too long for its record`);
  }
}

function newSegmentOf(command: Command): NewSegment | null {
  if (command.type === "writeSegment" || command.type === "group" || command.type === "publish") return command.segment;
  if (command.type === "changeOrigin") return command.change.kind === "fill" ? command.change.segment : null;
  return command.type === "changeDedupe" && command.change.kind === "store" ? command.change.segment : null;
}
