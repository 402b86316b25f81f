/**
 * Repairs fragments: those that a read or a scrub found wrong, and all those of a drive that is
 * gone. Segments with the least parity left go first.
 *
 * A repaired fragment is published by one `relocate` command that holds only when the segment still
 * names the old place; a segment that went away meanwhile is left alone and the new fragment freed.
 * A fragment that fails three times becomes a named problem and is not tried again until the drives
 * change.
 *
 * Invariant: no two fragments of a segment are repaired at once, or both would choose the one drive
 * that is free: two fragments on one drive are lost together. Where that is so already, the second
 * one moves.
 */
import { assert, CfsError, pause, Serial } from "@cfs/core";
import type { Clock, Logger, SegmentId } from "@cfs/core";
import { isSamePlace, shardOfSegment } from "@cfs/namespace";
import type { FragmentPlace, Segment } from "@cfs/namespace";
import type { Balance, SegmentStore } from "@cfs/storage";
import type { Rates } from "../../io/rates.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Worker } from "../../shards/workers/worker.ts";
import type { UnnamedSegments } from "../../io/write/unnamed-segments.ts";
import type { RateLimit } from "./rate-limit.ts";
import { keyOf, RepairQueue, wholeRank } from "./repair-queue.ts";
import type { RepairTask as Task } from "./repair-queue.ts";

const attemptsMax = 3;
/** For each node that takes fragments, and for all of them. */
const inParallelPerNode = 4;
const inParallelMax = 64;
/** Reads that are under way may use the old place of a fragment for so long. */
const freeDelayMs = 3_000;
/** The moves of a rebalance that wait at a time. */
const balanceQueueMax = 256;
/** A fragment that waits for a measurement of its drive looks so often. */
const spaceLookMs = 100;

export interface RepairProblem {
  readonly segment: SegmentId;
  readonly fragment: number;
  readonly reason: string;
}

export interface RepairProgress {
  readonly queued: number;
  readonly repaired: number;
  readonly repairedBytes: number;
  readonly problems: readonly RepairProblem[];
}

export interface RepairerParts {
  readonly shards: Pick<Shards, "ofSegment" | "segment" | "segments" | "hasSegment">;
  readonly unnamed: Pick<UnnamedSegments, "whilePlacing">;
  readonly store: SegmentStore;
  /** Writes a fragment again on the drive `to`; null when that drive has gone. */
  readonly rebuild: (segment: Segment, fragment: number, to: number) => Promise<FragmentPlace | null>;
  readonly worker: () => Pick<Worker, "run" | "noteFailure" | "isStopped">;
  readonly rate: Pick<RateLimit, "take">;
  readonly rates: Pick<Rates, "inBackground">;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Repairer {
  readonly #parts: RepairerParts;
  readonly #queue: RepairQueue;
  readonly #scans = new Serial();
  readonly #problems = new Map<string, RepairProblem>();
  /** The fragment of each segment that a worker has. */
  readonly #underWay = new Map<SegmentId, { readonly fragment: number; readonly beganMs: number }>();
  /** They wait for the end of any repair. */
  #waiting: (() => void)[] = [];
  #isClosed = false;
  /** Cancels the timers that free old places. */
  readonly #frees = new Set<() => void>();
  /** A rebalance is wanted. */
  isBalancing = false;
  nextPass: Balance | null = null;
  repaired = 0;
  repairedBytes = 0;

  constructor(parts: RepairerParts, queueMax = 65_536) {
    this.#queue = new RepairQueue(queueMax);
    this.#parts = parts;
    parts.store.onDamage = ({ segment, fragment, reason }) => {
      // A drive or a node that is gone is dealt with as a whole.
      if (reason.code !== "NO_DEVICE" && reason.code !== "UNREACHABLE") this.add(segment.id, fragment);
    };
  }

  get progress(): RepairProgress {
    return {
      queued: this.#queue.count() + this.#underWay.size,
      repaired: this.repaired,
      repairedBytes: this.repairedBytes,
      problems: [...this.#problems.values()],
    };
  }

  /** When the oldest repair began that is under way. */
  get oldestMs(): number {
    return this.#underWay.values().next().value?.beganMs ?? Number.POSITIVE_INFINITY;
  }

  add(segment: SegmentId, fragment: number, isDamaged = true): void {
    const task = { segment, fragment, isDamaged, attempts: 0 };
    if (this.#isClosed || this.#parts.worker().isStopped || this.#problems.has(keyOf(task))) return;
    if (this.#underWay.get(segment)?.fragment === fragment || !this.#segment(segment)) return;
    this.#queue.add(task, this.#rankOf(task));
    this.#work();
  }

  /** Null also if its shard has left: the next leader finds the work again. */
  #segment(id: SegmentId): Segment | null {
    const { shards } = this.#parts;
    return shards.hasSegment(id) ? shards.segment(id) : null;
  }

  /** The shard has left. */
  drop(shard: number): void {
    for (const [key, { segment }] of this.#problems) if (shardOfSegment(segment) === shard) this.#problems.delete(key);
  }

  readonly #rankOf = ({ segment, fragment, isDamaged }: Task): number => {
    const { store } = this.#parts;
    const { m = 0, places = [] } = this.#segment(segment) ?? {};
    const lost = places.filter(({ drive, container }, at) => container === 0 || !store.isHere(drive) || (isDamaged && at === fragment));
    return lost.length === 0 ? wholeRank : Math.max(0, m - lost.length);
  };

  /**
   * Queues every fragment that lies on a drive that is lost, that leaves, or that holds another
   * fragment of the segment, and those of which a node has too many, segment by segment; resolves
   * when all are queued. What lies on a node that is only away stays there.
   */
  addMissing(): Promise<number> {
    return this.#scans.run(async () => {
      const { store } = this.#parts;
      this.#problems.clear();
      let { planner } = store;
      const found = await this.#scan(-1);
      while (!this.#isClosed && Number.isFinite(this.#queue.droppedRank)) {
        // A further loss may have put other segments in front.
        const rank = planner === store.planner ? this.#queue.droppedRank : -1;
        ({ planner } = store);
        await this.#scan(rank);
      }
      return found;
    });
  }

  /** Queues what the last census has found. */
  async addDue(): Promise<void> {
    const pass = this.nextPass;
    this.nextPass = null;
    await (pass === null ? this.addMissing() : this.#addUneven(pass));
  }

  /** Queues the moves of one pass. It ends early when the drives change, so repairs never wait. */
  #addUneven(balance: Balance): Promise<void> {
    const { shards, store, worker } = this.#parts;
    return this.#scans.run(async () => {
      this.#problems.clear();
      for await (const segment of shards.segments()) {
        while (this.#queue.count() >= balanceQueueMax && this.#underWay.size > 0) await this.#nextEnd();
        if (this.#isClosed || worker().isStopped || store.planner !== balance.planner) return;
        const move = segment.liveBytes === 0 ? null : balance.next(segment);
        if (move === null) continue;
        this.#queue.add({ ...move, segment: segment.id, isDamaged: false, attempts: 0 }, wholeRank);
        this.#work();
      }
    });
  }

  /**
   * Walks all segments, and waits for room so that no task up to `rank` is dropped. With -1 it
   * never waits, and so finds the most urgent ones wherever they are.
   */
  async #scan(rank: number): Promise<number> {
    const { shards, store } = this.#parts;
    const [{ planner }, queue] = [store, this.#queue];
    let found = 0;
    queue.droppedRank = Number.POSITIVE_INFINITY;
    for await (const segment of shards.segments()) {
      while (queue.isCrowded(rank) && this.#underWay.size > 0) {
        await this.#nextEnd();
        if (store.planner === planner) continue;
        queue.droppedRank = Math.min(queue.droppedRank, rank);
        return found;
      }
      if (this.#isClosed) break;
      found += this.#addMisplaced(segment);
    }
    return found;
  }

  /** Returns how many were queued. The compactor takes the segments that no move can help. */
  #addMisplaced(segment: Segment): number {
    const { planner } = this.#parts.store;
    if (segment.liveBytes === 0 || segment.places.length === 0) return 0;
    const moves = planner.repairs(segment).filter(({ to }) => to !== null);
    if (moves.length === 0 || planner.tolerance(segment).drives < 0) return 0;
    for (const { fragment } of moves) this.add(segment.id, fragment, false);
    return moves.length;
  }

  /**
   * Looks at the header of every fragment on a drive that came back, and queues those that are not
   * what the segment says.
   */
  async addWrong(drive: number): Promise<void> {
    const { shards, store, logger } = this.#parts;
    let looked = 0;
    let wrong = 0;
    for await (const segment of shards.segments()) {
      if (this.#isClosed || !store.isWritable(drive)) break;
      const fragment = segment.places.findIndex((place) => place.drive === drive);
      // An unused segment may be freed in part.
      if (fragment < 0 || segment.liveBytes === 0) continue;
      looked++;
      const isRight = await store.checkHeader(segment, fragment).then(
        () => true,
        () => false,
      );
      // One that moved or went meanwhile is looked at once more by the repair, or not found any
      // more.
      if (isRight) continue;
      wrong++;
      this.add(segment.id, fragment);
    }
    logger.info("the fragments of a drive that came back were looked at", { drive, looked, wrong });
  }

  #work(): void {
    const inParallel = Math.min(inParallelMax, inParallelPerNode * this.#parts.store.nodeCount);
    while (this.#underWay.size < inParallel && !this.#isClosed) {
      const task = this.#queue.take(({ segment }) => !this.#underWay.has(segment), this.#rankOf);
      if (task === null) return;
      this.#underWay.set(task.segment, { fragment: task.fragment, beganMs: this.#parts.clock.monotonicMs() });
      this.#parts
        .worker()
        .run(() => this.#run(task))
        .finally(() => this.#ended(task))
        .catch((reason: unknown) => this.#parts.logger.error("repairing failed", { reason: CfsError.from(reason).message }));
    }
  }

  #ended({ segment }: Task): void {
    this.#underWay.delete(segment);
    this.#work();
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  async #run(task: Task): Promise<void> {
    const { shards } = this.#parts;
    try {
      if (shards.hasSegment(task.segment)) await shards.ofSegment(task.segment).turn(() => this.#repair(task));
    } catch (reason) {
      const error = CfsError.from(reason);
      task.attempts++;
      if (task.attempts < attemptsMax) {
        await pause(this.#parts.clock, 200 * task.attempts);
        this.#queue.add(task, this.#rankOf(task));
        return;
      }
      this.#parts.worker().noteFailure(error);
      this.#problems.set(keyOf(task), {
        segment: task.segment,
        fragment: task.fragment,
        reason: error.text,
      });
      this.#parts.logger.error("a fragment could not be repaired", {
        segment: task.segment,
        fragment: task.fragment,
        reason: error.message,
      });
    }
  }

  /** The segment as it is now; null when the task is not needed any more. */
  #due({ segment: id, fragment, isDamaged, to }: Task): Segment | null {
    const segment = this.#segment(id);
    if (this.#isClosed || segment === null || segment.liveBytes === 0 || fragment >= segment.places.length) return null;
    const { planner } = this.#parts.store;
    return isDamaged || !planner.stays(segment, fragment) || (to !== undefined && planner.mayMove(segment, fragment, to)) ? segment : null;
  }

  #targetOf(segment: Segment, { fragment, to }: Task): number | null {
    const { planner } = this.#parts.store;
    return to !== undefined && planner.mayMove(segment, fragment, to) ? to : planner.target(segment, fragment);
  }

  /** Takes the space of the fragment from this node's part of its new drive. */
  #tryTakeSpace(task: Task): boolean {
    const { store } = this.#parts;
    const segment = task.isDamaged ? null : this.#due(task);
    const to = segment && this.#targetOf(segment, task);
    return segment === null || to === null || store.rooms.tryMoveTo(to, segment.fragmentBytes, store.nodeCount);
  }

  async #repair(task: Task): Promise<void> {
    const { rate, rates, unnamed } = this.#parts;
    const { fragmentBytes = 0, k = 0 } = this.#due(task) ?? {};
    await rate.take(fragmentBytes);
    while (!this.#tryTakeSpace(task)) await pause(this.#parts.clock, spaceLookMs);
    // It reads k fragments, and writes one.
    return rates.inBackground((k + 1) * fragmentBytes, () => unnamed.whilePlacing(() => this.#rebuild(task)));
  }

  async #rebuild(task: Task): Promise<void> {
    const { store, shards, rebuild } = this.#parts;
    const { segment: id, fragment } = task;
    const shard = shards.ofSegment(id);
    const segment = this.#due(task);
    if (segment === null) return;
    const from = segment.places[fragment] as FragmentPlace;
    const target = this.#targetOf(segment, task);
    const to = target === null ? null : await rebuild(segment, fragment, target);
    // Another fragment of the segment took the last free drive meanwhile.
    if (!to) return;
    const { errno } = await shard.run({ type: "relocate", segment: id, fragment, from, to });
    // A drive that has lost its newest containers gives their places out again.
    if (!isSamePlace(from, to)) {
      const named = shard.state.segment(id)?.places[fragment];
      assert(named === undefined || !isSamePlace(named, errno === 0 ? from : to), "the record does not name the place that is freed");
      if (errno === 0) this.#freeLater(from, segment);
      else await store.free(to, segment.fragmentBytes, id);
    }
    if (errno !== 0) return;
    this.repaired++;
    this.repairedBytes += segment.fragmentBytes;
  }

  /** The next sweep frees what is left when the tenure ends. */
  #freeLater(place: FragmentPlace, { id, fragmentBytes }: Segment): void {
    const { clock, store, logger } = this.#parts;
    if (this.#isClosed) return;
    const cancel = clock.after(freeDelayMs, () => {
      this.#frees.delete(cancel);
      store
        .free(place, fragmentBytes, id)
        .catch((reason: unknown) => logger.debug("an old fragment was not freed", { reason: CfsError.from(reason).message }));
    });
    this.#frees.add(cancel);
  }

  #nextEnd(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Resolves when nothing is queued or under way. */
  async drain(): Promise<void> {
    while (this.#underWay.size > 0 && !this.#isClosed) await this.#nextEnd();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const cancel of this.#frees) cancel();
    this.#queue.clear();
    while (this.#underWay.size > 0) await this.#nextEnd();
  }
}
