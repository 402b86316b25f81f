/**
 * The fragments that wait for a repair, by rank and then in the order of arrival. Pure.
 *
 * Invariant: a full queue drops its highest ranks, and remembers the lowest one that it has
 * dropped, so that a scan can find those again. No scan finds damage, so such tasks stay.
 */
import type { SegmentId } from "@cfs/core";

export interface RepairTask {
  readonly segment: SegmentId;
  readonly fragment: number;
  /** Its bytes are wrong. Otherwise only its place is, and that can change while it waits. */
  isDamaged: boolean;
  attempts: number;
  /** The drive that a rebalance has chosen. */
  readonly to?: number;
}

/** A rank is the parity that a segment has left. Whole segments, which only move, come last. */
export const wholeRank = 8;

export function keyOf({ segment, fragment }: Pick<RepairTask, "segment" | "fragment">): string {
  return `${segment}/${fragment}`;
}

export class RepairQueue {
  readonly #ranks = Array.from({ length: wholeRank + 1 }, () => new Map<string, RepairTask>());
  readonly countMax: number;
  /** No task of this rank or a higher one is taken, or it would pass those that were dropped. */
  droppedRank: number = Number.POSITIVE_INFINITY;

  constructor(countMax: number) {
    this.countMax = countMax;
  }

  count(rankMax: number = wholeRank): number {
    return this.#ranks.reduce((sum, { size }, rank) => (rank <= rankMax ? sum + size : sum), 0);
  }

  /** Tasks up to this rank take half of the room, or one of them has found none. */
  isCrowded(rank: number): boolean {
    return this.count(this.droppedRank <= rank ? wholeRank : rank) > this.countMax / 2;
  }

  /** A task that waits already gets the new rank, if that is lower. */
  add(task: RepairTask, rank: number): void {
    const key = keyOf(task);
    for (const [at, tasks] of this.#ranks.entries()) {
      const known = tasks.get(key);
      if (known === undefined) continue;
      known.isDamaged ||= task.isDamaged;
      if (at <= rank) return;
      tasks.delete(key);
      return this.add(known, rank);
    }
    if (rank >= this.droppedRank && !task.isDamaged) return;
    for (let last = wholeRank; last > rank && this.count() >= this.countMax; last--) this.#drop(last);
    if (this.count() < this.countMax) this.#ranks[rank]?.set(key, task);
    else if (!task.isDamaged) this.droppedRank = rank;
  }

  #drop(rank: number): void {
    const tasks = this.#ranks[rank] as Map<string, RepairTask>;
    for (const [key, { isDamaged }] of tasks) {
      if (isDamaged) continue;
      tasks.delete(key);
      this.droppedRank = Math.min(this.droppedRank, rank);
    }
  }

  /** Removes the first task that can begin. One whose segment has got safer moves back instead. */
  take(canBegin: (task: RepairTask) => boolean, rankOf: (task: RepairTask) => number): RepairTask | null {
    for (const [rank, tasks] of this.#ranks.entries()) {
      for (const [key, task] of tasks) {
        if (!canBegin(task)) continue;
        tasks.delete(key);
        const present = rankOf(task);
        if (present <= rank) return task;
        this.add(task, present);
      }
    }
    return null;
  }

  clear(): void {
    for (const tasks of this.#ranks) tasks.clear();
  }
}
