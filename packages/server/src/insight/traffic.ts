/**
 * Throughput, operations and latency of the last minutes.
 *
 * Each node notes its own traffic in steps, and only those in which something has happened. A node
 * that is asked fetches the steps of the others and adds them up. So nothing crosses the network
 * while nobody watches, and no majority is needed. Steps lie on the wall clock of each node.
 */
import type { FiguresReply, FigureStep, TrafficStep } from "@cfs/api";
import { latencyBounds, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";

export const stepMs = 2_000;
const keptMs = 15 * 60_000;
const waitMs = 1_000;

/** Sums since the start of the process. */
export type TrafficSums = Omit<TrafficStep, "timeMs">;

function combined(one: TrafficSums, other: TrafficSums, sign: 1 | -1): TrafficSums {
  const list = (name: "readCounts" | "commitCounts"): number[] =>
    Array.from({ length: latencyBounds.length + 1 }, (_, at) => (one[name][at] ?? 0) + sign * (other[name][at] ?? 0));
  return {
    operations: one.operations + sign * other.operations,
    readBytes: one.readBytes + sign * other.readBytes,
    writtenBytes: one.writtenBytes + sign * other.writtenBytes,
    readSeconds: one.readSeconds + sign * other.readSeconds,
    commitSeconds: one.commitSeconds + sign * other.commitSeconds,
    readCounts: list("readCounts"),
    commitCounts: list("commitCounts"),
  };
}

const nothing: TrafficSums = { operations: 0, readBytes: 0, writtenBytes: 0, readSeconds: 0, commitSeconds: 0, readCounts: [], commitCounts: [] }; // prettier-ignore

function latencyOf(counts: readonly number[], seconds: number): { readonly meanMs: number; readonly p99Ms: number } {
  const count = counts.reduce((sum, one) => sum + one, 0);
  if (count === 0) return { meanMs: 0, p99Ms: 0 };
  let below = 0;
  const bucket = counts.findIndex((one) => (below += one) >= 0.99 * count);
  const meanMs = (1000 * seconds) / count;
  return { meanMs, p99Ms: Math.max(meanMs, 1000 * (latencyBounds[Math.min(bucket, latencyBounds.length - 1)] ?? 0)) };
}

function figuresOf(timeMs: number, sums: TrafficSums): FigureStep {
  const [read, commit] = [latencyOf(sums.readCounts, sums.readSeconds), latencyOf(sums.commitCounts, sums.commitSeconds)];
  const rate = (count: number): number => (count * 1000) / stepMs;
  return {
    timeMs,
    operations: rate(sums.operations),
    readBytes: rate(sums.readBytes),
    writtenBytes: rate(sums.writtenBytes),
    readMeanMs: read.meanMs,
    readP99Ms: read.p99Ms,
    commitMeanMs: commit.meanMs,
    commitP99Ms: commit.p99Ms,
  };
}

const stepBefore = (timeMs: number): number => timeMs - (timeMs % stepMs);

export interface TrafficParts {
  readonly sums: () => TrafficSums;
  /** The other nodes of the cluster. */
  readonly others: () => readonly { readonly number: number; readonly isUp: boolean }[];
  readonly fetch: (node: number, afterMs: number) => Promise<readonly TrafficStep[]>;
  readonly nowMs: () => number;
  readonly clock: Clock;
}

export class Traffic {
  readonly #parts: TrafficParts;
  readonly #startedMs: number;
  #own: TrafficStep[] = [];
  #sums: TrafficSums;
  #endedMs: number;
  #cancel: () => void = () => undefined;
  /** What has been fetched of the other nodes, by the end of the step. */
  readonly #fetched = new Map<number, TrafficSums>();
  readonly #peers = new Map<number, { afterMs: number; isSilent: boolean; fetching: Promise<void> | null }>();

  constructor(parts: TrafficParts) {
    this.#parts = parts;
    this.#sums = parts.sums();
    this.#startedMs = this.#endedMs = stepBefore(parts.nowMs());
    this.#tick();
  }

  #tick(): void {
    this.#endStep();
    const { clock, nowMs } = this.#parts;
    this.#cancel = clock.after(stepMs - (nowMs() % stepMs) + 1, () => this.#tick());
  }

  #endStep(): void {
    const timeMs = stepBefore(this.#parts.nowMs());
    if (timeMs === this.#endedMs) return;
    const sums = this.#parts.sums();
    const step = combined(sums, this.#sums, -1);
    [this.#sums, this.#endedMs] = [sums, timeMs];
    if (step.operations + step.readSeconds + step.commitSeconds === 0) return;
    // The clock may have been set back.
    this.#own = [...this.#own.filter((one) => one.timeMs > timeMs - keptMs && one.timeMs < timeMs), { timeMs, ...step }];
  }

  /** Of this node, the oldest first. */
  stepsAfter(afterMs: number): TrafficStep[] {
    this.#endStep();
    return this.#own.filter(({ timeMs }) => timeMs > afterMs);
  }

  async figures(sinceMs: number): Promise<FiguresReply> {
    const { others, clock, nowMs } = this.#parts;
    const lastMs = stepBefore(nowMs());
    const nodes = others();
    await waitAtMost(clock, waitMs, Promise.all(nodes.filter(({ isUp }) => isUp).map(({ number }) => this.#fetch(number))));
    for (const timeMs of this.#fetched.keys()) if (Math.abs(timeMs - lastMs) >= keptMs) this.#fetched.delete(timeMs);
    const own = new Map(this.stepsAfter(0).map((step) => [step.timeMs, step]));
    // Nothing is known of the time before the first step that any node has.
    const knownMs = Math.min(this.#startedMs + stepMs, ...this.#fetched.keys());
    const steps: FigureStep[] = [];
    for (let timeMs = Math.max(knownMs, Math.max(stepBefore(sinceMs), lastMs - keptMs) + stepMs); timeMs <= lastMs; timeMs += stepMs)
      steps.push(figuresOf(timeMs, combined(own.get(timeMs) ?? nothing, this.#fetched.get(timeMs) ?? nothing, 1)));
    const isSilent = (node: number): boolean => this.#peers.get(node)?.isSilent !== false || this.#peers.get(node)?.fetching !== null;
    return { stepMs, steps, silentNodes: nodes.filter(({ number, isUp }) => !isUp || isSilent(number)).map(({ number }) => number) };
  }

  #fetch(node: number): Promise<void> {
    const peer = this.#peers.get(node) ?? { afterMs: 0, isSilent: true, fetching: null };
    this.#peers.set(node, peer);
    const take = (steps: readonly TrafficStep[]): void => {
      for (const step of steps) this.#fetched.set(step.timeMs, combined(this.#fetched.get(step.timeMs) ?? nothing, step, 1));
      [peer.afterMs, peer.isSilent] = [steps.at(-1)?.timeMs ?? peer.afterMs, false];
    };
    return (peer.fetching ??= this.#parts
      .fetch(node, peer.afterMs)
      .then(take, () => void (peer.isSilent = true))
      .finally(() => (peer.fetching = null)));
  }

  close(): void {
    this.#cancel();
  }
}
