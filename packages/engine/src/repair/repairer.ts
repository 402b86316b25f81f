/**
 * Repairs fragments: those that a read or a scrub found wrong, and all those of a drive that is
 * gone. The most exposed go first.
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
import { CfsError, pause } from "@cfs/core";
import type { Clock, Logger, SegmentId } from "@cfs/core";
import type { FragmentPlace, Segment } from "@cfs/namespace";
import type { SegmentStore } from "@cfs/storage";
import type { Rates } from "../rates/rates.ts";
import type { Shards } from "../shards/shards.ts";
import type { Worker } from "../workers/worker.ts";
import type { RateLimit } from "./rate-limit.ts";

const queueMax = 65_536;
const attemptsMax = 3;
/** For each node that takes fragments, and for all of them. */
const inParallelPerNode = 4;
const inParallelMax = 64;
/** Reads that are under way may use the old place of a fragment for so long. */
const freeDelayMs = 3_000;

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
  readonly shards: Pick<Shards, "ofSegment" | "segment" | "segments">;
  readonly store: SegmentStore;
  /** Writes a fragment again on the drive `to`; null when that drive has gone. */
  readonly rebuild: (segment: Segment, fragment: number, to: number) => Promise<FragmentPlace | null>;
  readonly worker: () => Pick<Worker, "run" | "noteFailure" | "isStopped">;
  readonly rate: Pick<RateLimit, "take">;
  readonly rates: Pick<Rates, "inBackground">;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Task {
  readonly segment: SegmentId;
  readonly fragment: number;
  /** Its bytes are wrong. Otherwise only its place is, and that can change while it waits. */
  isDamaged: boolean;
  attempts: number;
}

export class Repairer {
  readonly #parts: RepairerParts;
  /** Fragments of segments that miss more than one first, in order of arrival otherwise. */
  readonly #urgent = new Map<string, Task>();
  readonly #queue = new Map<string, Task>();
  readonly #problems = new Map<string, RepairProblem>();
  /** The fragment of each segment that a worker has. */
  readonly #underWay = new Map<SegmentId, { readonly fragment: number; readonly beganMs: number }>();
  #idle: (() => void)[] = [];
  #isClosed = false;
  #isRescanNeeded = false;
  /** Cancels the timers that free old places. */
  readonly #frees = new Set<() => void>();
  /** Fragments also move to where a new segment would have them. */
  isBalancing = false;
  repaired = 0;
  repairedBytes = 0;

  constructor(parts: RepairerParts) {
    this.#parts = parts;
    parts.store.onDamage = ({ segment, fragment, reason }) => {
      // A drive or a node that is gone is dealt with as a whole.
      if (reason.code !== "NO_DEVICE" && reason.code !== "UNREACHABLE") this.add(segment.id, fragment);
    };
  }

  get progress(): RepairProgress {
    return {
      queued: this.#urgent.size + this.#queue.size + this.#underWay.size,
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
    const key = keyOf(segment, fragment);
    const known = this.#queue.get(key) ?? this.#urgent.get(key);
    if (known !== undefined) known.isDamaged ||= isDamaged;
    if (this.#isClosed || this.#parts.worker().isStopped || known !== undefined || this.#problems.has(key)) return;
    if (this.#underWay.get(segment)?.fragment === fragment) return;
    if (this.#queue.size + this.#urgent.size >= queueMax) {
      this.#isRescanNeeded = true;
      return;
    }
    const record = this.#parts.shards.segment(segment);
    if (!record) return;
    const missing = record.places.filter(({ drive }) => !this.#parts.store.isHere(drive)).length;
    (missing > 1 ? this.#urgent : this.#queue).set(key, { segment, fragment, isDamaged, attempts: 0 });
    this.#work();
  }

  /**
   * Queues every fragment that lies on a drive that is lost, that leaves, or that holds another
   * fragment of the segment, and those of which a node has too many, segment by segment; resolves
   * when all are queued. What lies on a node that is only away stays there.
   */
  async addMissing(): Promise<number> {
    const { shards } = this.#parts;
    this.#problems.clear();
    let found = 0;
    do {
      this.#isRescanNeeded = false;
      for await (const segment of shards.segments()) {
        if (this.#isClosed) break;
        found += this.#addMisplaced(segment);
        if (this.#queue.size + this.#urgent.size > queueMax / 2) await this.drain();
      }
    } while (this.#isRescanNeeded && !this.#isClosed);
    return found;
  }

  /** Returns how many were queued. The compactor takes the segments that no move can help. */
  #addMisplaced(segment: Segment): number {
    const { planner } = this.#parts.store;
    if (segment.liveBytes === 0 || segment.places.length === 0) return 0;
    const moves = planner.repairs(segment, this.isBalancing).filter(({ to }) => to !== null);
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
      const next = this.#nextOf(this.#urgent) ?? this.#nextOf(this.#queue);
      if (!next) return;
      const [key, task] = next;
      this.#urgent.delete(key);
      this.#queue.delete(key);
      this.#underWay.set(task.segment, { fragment: task.fragment, beganMs: this.#parts.clock.monotonicMs() });
      this.#parts
        .worker()
        .run(() => this.#run(key, task))
        .finally(() => this.#ended(task))
        .catch((reason: unknown) => this.#parts.logger.error("repairing failed", { reason: CfsError.from(reason).message }));
    }
  }

  /**
   * The first task whose segment no worker has: at most `inParallelMax` segments are passed over.
   */
  #nextOf(tasks: ReadonlyMap<string, Task>): readonly [string, Task] | null {
    for (const entry of tasks) if (!this.#underWay.has(entry[1].segment)) return entry;
    return null;
  }

  #ended({ segment }: Task): void {
    this.#underWay.delete(segment);
    this.#work();
    if (this.#underWay.size === 0) for (const resolve of this.#idle.splice(0)) resolve();
  }

  async #run(key: string, task: Task): Promise<void> {
    try {
      await this.#repair(task);
    } catch (reason) {
      const error = CfsError.from(reason);
      task.attempts++;
      if (task.attempts < attemptsMax) {
        await pause(this.#parts.clock, 200 * task.attempts);
        this.#queue.set(key, task);
        return;
      }
      this.#parts.worker().noteFailure(error);
      this.#problems.set(key, { segment: task.segment, fragment: task.fragment, reason: error.message.slice(error.code.length + 2) });
      this.#parts.logger.error("a fragment could not be repaired", {
        segment: task.segment,
        fragment: task.fragment,
        reason: error.message,
      });
    }
  }

  /** The segment as it is now; null when the task is not needed any more. */
  #due({ segment: id, fragment, isDamaged }: Task): Segment | null {
    const segment = this.#parts.shards.segment(id);
    if (this.#isClosed || segment === null || segment.liveBytes === 0 || fragment >= segment.places.length) return null;
    return isDamaged || !this.#parts.store.planner.stays(segment, fragment, this.isBalancing) ? segment : null;
  }

  async #repair(task: Task): Promise<void> {
    const { rate, rates } = this.#parts;
    const { fragmentBytes = 0, k = 0 } = this.#due(task) ?? {};
    await rate.take(fragmentBytes);
    // It reads k fragments, and writes one.
    return rates.inBackground((k + 1) * fragmentBytes, () => this.#rebuild(task));
  }

  async #rebuild(task: Task): Promise<void> {
    const { store, shards, rebuild } = this.#parts;
    const { segment: id, fragment } = task;
    const shard = shards.ofSegment(id);
    const segment = this.#due(task);
    if (segment === null) return;
    const from = segment.places[fragment] as FragmentPlace;
    const target = store.planner.target(segment, fragment, this.isBalancing);
    const to = target === null ? null : await rebuild(segment, fragment, target);
    // Another fragment of the segment took the last free drive meanwhile.
    if (!to) return;
    const { errno } = await shard.run({ type: "relocate", segment: id, fragment, from, to });
    if (errno !== 0) {
      await store.free(to, segment.fragmentBytes);
      return;
    }
    this.#freeLater(from, segment.fragmentBytes);
    this.repaired++;
    this.repairedBytes += segment.fragmentBytes;
  }

  /** The sweeper of the next term frees what is left when this one ends. */
  #freeLater(place: FragmentPlace, fragmentBytes: number): void {
    const { clock, store, logger } = this.#parts;
    if (this.#isClosed) return;
    const cancel = clock.after(freeDelayMs, () => {
      this.#frees.delete(cancel);
      store
        .free(place, fragmentBytes)
        .catch((reason: unknown) => logger.debug("an old fragment was not freed", { reason: CfsError.from(reason).message }));
    });
    this.#frees.add(cancel);
  }

  #whenIdle(): Promise<void> {
    return new Promise((resolve) => this.#idle.push(resolve));
  }

  /** Resolves when nothing is queued or under way. */
  async drain(): Promise<void> {
    while (this.#underWay.size > 0 && !this.#isClosed) await this.#whenIdle();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const cancel of this.#frees) cancel();
    this.#urgent.clear();
    this.#queue.clear();
    if (this.#underWay.size > 0) await this.#whenIdle();
  }
}

function keyOf(segment: SegmentId, fragment: number): string {
  return `${segment}/${fragment}`;
}
