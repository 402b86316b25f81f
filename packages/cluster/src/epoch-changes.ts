/**
 * What a new epoch has changed, for the history: who has lost all its shards and why, and for how
 * long programs have waited. Every node follows the epochs, because any can be the next
 * coordinator.
 */
import type { Clock } from "@cfs/core";
import { servingNodes } from "@cfs/engine";

export interface ShardLoss {
  readonly node: number;
  /** Continues "server 2 …". */
  readonly why: string;
  /** An operator has asked for it. */
  readonly isPlanned: boolean;
}

export interface EpochChange {
  readonly losses: readonly ShardLoss[];
  /** Since this node last saw all nodes serve. */
  readonly pausedMs: number;
}

/** What the coordinator knows about a node when the new epoch has begun. */
export interface NodeStanding {
  readonly isUp: boolean;
  readonly hasOffered: boolean;
  readonly isResting: boolean;
  readonly isInMaintenance: boolean;
  readonly isLeaving: boolean;
}

export class EpochChanges {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The last epoch in which all nodes served. Attempts that have failed since do not count. */
  #served: { readonly epoch: number; readonly owners: readonly number[]; readonly atMs: number } | null = null;
  readonly #faults = new Map<number, string>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  noteServing(epoch: number, owners: readonly number[]): void {
    if (epoch !== this.#served?.epoch) this.#faults.clear();
    this.#served = { epoch, owners, atMs: this.#clock.monotonicMs() };
  }

  /** The first fault of a node is the cause, and later ones only follow from it. */
  noteFault(node: number, why: string): void {
    if (!this.#faults.has(node)) this.#faults.set(node, why);
  }

  /** Null for the first epoch that this process sees. */
  changeTo(owners: readonly number[], standingOf: (node: number) => NodeStanding): EpochChange | null {
    if (this.#served === null) return null;
    const losers = servingNodes(this.#served.owners).filter((node) => !owners.includes(node));
    const [nowMs, { atMs }] = [this.#clock.monotonicMs(), this.#served];
    // The steps of a hand-over follow each other without a beat.
    this.#served = { ...this.#served, owners, atMs: nowMs };
    return {
      losses: losers.map((node) => ({ node, ...this.#causeOf(node, standingOf(node)) })),
      pausedMs: nowMs - atMs,
    };
  }

  #causeOf(node: number, standing: NodeStanding): Omit<ShardLoss, "node"> {
    if (standing.isInMaintenance) return { why: "is in maintenance", isPlanned: true };
    if (standing.isLeaving) return { why: "is being taken out", isPlanned: true };
    const fault = this.#faults.get(node);
    if (fault !== undefined) return { why: fault, isPlanned: false };
    if (!standing.isUp) return { why: "is down", isPlanned: false };
    if (!standing.hasOffered) return { why: "does not answer in time", isPlanned: false };
    if (standing.isResting) return { why: "has a journal that is slow or full", isPlanned: false };
    return { why: "has been replaced by a server that fits better", isPlanned: true };
  }
}
