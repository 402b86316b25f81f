/**
 * The traffic of one time range: the steps of this node, and the sums of those of the others.
 *
 * Invariants: each step of another node is added once. Readers share a round of questions, and a
 * large cluster or a long range has one in 10 s at most.
 */
import type { FiguresReply, FigureStep, TrafficStep } from "@cfs/api";
import { pause, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { smallClusterNodesMax } from "@cfs/engine";
import { pollPatienceMs, roundMs } from "../admin/shared-round.ts";
import { combined, figuresOf, nothing } from "./traffic-sums.ts";
import type { TrafficSums } from "./traffic-sums.ts";

export interface TrafficParts {
  readonly sums: () => TrafficSums;
  /** The other nodes of the cluster. */
  readonly others: () => readonly { readonly number: number; readonly isUp: boolean }[];
  readonly fetch: (node: number, afterMs: number, rangeMs: number) => Promise<readonly TrafficStep[]>;
  readonly nowMs: () => number;
  readonly clock: Clock;
}

interface Peer {
  afterMs: number;
  /** Its steps are known up to this time. */
  knownMs: number;
  fetching: Promise<void> | null;
}

/** The figures end so much before the present at most. */
const lateMs = 2 * roundMs;
const waitMs = 1_000;
/** The first replies are long. With few at once and a rest, other work gets in between. */
const fetchesAtOnce = 4;
const restMs = 20;

export class TrafficRange {
  readonly rangeMs: number;
  readonly #stepMs: number;
  readonly #parts: TrafficParts;
  readonly #startedMs: number;
  #own: TrafficStep[] = [];
  #sums: TrafficSums;
  #endedMs: number;
  /** What has been fetched of the other nodes, by the end of the step. */
  readonly #fetched = new Map<number, TrafficSums>();
  readonly #peers = new Map<number, Peer>();
  #round: Promise<void> | null = null;
  /** When the last round that is over began. */
  #roundMs = Number.NEGATIVE_INFINITY;

  constructor(parts: TrafficParts, rangeMs: number, stepMs: number) {
    this.#parts = parts;
    this.rangeMs = rangeMs;
    this.#stepMs = stepMs;
    this.#sums = parts.sums();
    this.#startedMs = this.#endedMs = this.#stepBefore(parts.nowMs());
  }

  #stepBefore(timeMs: number): number {
    return timeMs - (timeMs % this.#stepMs);
  }

  /** Does nothing until the step is over. */
  endStep(): void {
    const timeMs = this.#stepBefore(this.#parts.nowMs());
    if (timeMs === this.#endedMs) return;
    const sums = this.#parts.sums();
    const step = combined(sums, this.#sums, -1);
    [this.#sums, this.#endedMs] = [sums, timeMs];
    if (step.operations + step.readSeconds + step.commitSeconds === 0) return;
    // The clock may have been set back.
    this.#own = [...this.#own.filter((one) => one.timeMs > timeMs - this.rangeMs - lateMs && one.timeMs < timeMs), { timeMs, ...step }];
  }

  /** Of this node, the oldest first. */
  stepsAfter(afterMs: number): TrafficStep[] {
    this.endStep();
    return this.#own.filter(({ timeMs }) => timeMs > afterMs);
  }

  async figures(sinceMs: number): Promise<FiguresReply> {
    const stepMs = this.#stepMs;
    const nodes = this.#parts.others();
    const lastMs = this.#stepBefore(await this.#gather(nodes));
    for (const timeMs of this.#fetched.keys()) if (Math.abs(timeMs - lastMs) >= this.rangeMs) this.#fetched.delete(timeMs);
    const own = new Map(this.stepsAfter(0).map((step) => [step.timeMs, step]));
    // Nothing is known of the time before the first step that any node has.
    const knownMs = Math.min(this.#startedMs + stepMs, ...this.#fetched.keys());
    const firstMs = Math.max(knownMs, Math.max(this.#stepBefore(sinceMs), lastMs - this.rangeMs) + stepMs);
    const steps: FigureStep[] = [];
    for (let timeMs = firstMs; timeMs <= lastMs; timeMs += stepMs)
      steps.push(figuresOf(timeMs, stepMs, combined(own.get(timeMs) ?? nothing, this.#fetched.get(timeMs) ?? nothing, 1)));
    const silent = nodes.filter(({ number, isUp }) => !isUp || (this.#peers.get(number)?.knownMs ?? -1) < lastMs);
    return { stepMs, steps, silentNodes: silent.map(({ number }) => number) };
  }

  /** Resolves with the time at which the figures end. Later steps would lack the other nodes. */
  async #gather(nodes: ReturnType<TrafficParts["others"]>): Promise<number> {
    const { clock } = this.#parts;
    const nowMs = this.#parts.nowMs();
    const isLarge = nodes.length >= smallClusterNodesMax;
    const ageMs = (): number => Math.abs(nowMs - this.#roundMs);
    if ((isLarge || this.#stepMs > roundMs) && ageMs() < roundMs) return this.#roundMs;
    const up = nodes.filter(({ isUp }) => isUp).map(({ number }) => number);
    this.#round ??= this.#askAll(up, isLarge).finally(() => {
      this.#roundMs = nowMs;
      this.#round = null;
    });
    await (isLarge ? waitAtMost(clock, pollPatienceMs, this.#round) : this.#round);
    return ageMs() < lateMs ? this.#roundMs : nowMs;
  }

  async #askAll(nodes: readonly number[], isLarge: boolean): Promise<void> {
    const left = nodes.values();
    const ask = async (): Promise<void> => {
      for (const node of left) {
        await waitAtMost(this.#parts.clock, isLarge ? pollPatienceMs : waitMs, this.#fetch(node));
        if (isLarge) await pause(this.#parts.clock, restMs);
      }
    };
    await Promise.all(Array.from({ length: isLarge ? fetchesAtOnce : nodes.length }, ask));
  }

  #fetch(node: number): Promise<void> {
    const peer = this.#peers.get(node) ?? { afterMs: 0, knownMs: -1, fetching: null };
    this.#peers.set(node, peer);
    const askedMs = this.#parts.nowMs();
    const take = (steps: readonly TrafficStep[]): void => {
      for (const step of steps) this.#fetched.set(step.timeMs, combined(this.#fetched.get(step.timeMs) ?? nothing, step, 1));
      peer.afterMs = steps.at(-1)?.timeMs ?? peer.afterMs;
      peer.knownMs = askedMs;
    };
    return (peer.fetching ??= this.#parts
      .fetch(node, peer.afterMs, this.rangeMs)
      .then(take, () => void (peer.knownMs = -1))
      .finally(() => (peer.fetching = null)));
  }
}
