/** The arithmetic of traffic: sums, their differences, and the rates of one step. Pure. */
import type { FigureStep, TrafficStep } from "@cfs/api";
import { latencyBounds } from "@cfs/core";

/** Sums since the start of the process. */
export type TrafficSums = Omit<TrafficStep, "timeMs">;

const buckets = Array.from({ length: latencyBounds.length + 1 }, (_, at) => at);

export function combined(one: TrafficSums, other: TrafficSums, sign: 1 | -1): TrafficSums {
  const list = (name: "readCounts" | "commitCounts"): number[] => buckets.map((at) => (one[name][at] ?? 0) + sign * (other[name][at] ?? 0));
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

export const nothing: TrafficSums = { operations: 0, readBytes: 0, writtenBytes: 0, readSeconds: 0, commitSeconds: 0, readCounts: [], commitCounts: [] }; // prettier-ignore

function latencyOf(counts: readonly number[], seconds: number): { readonly meanMs: number; readonly p99Ms: number } {
  const count = counts.reduce((sum, one) => sum + one, 0);
  if (count === 0) return { meanMs: 0, p99Ms: 0 };
  let below = 0;
  const bucket = counts.findIndex((one) => (below += one) >= 0.99 * count);
  const meanMs = (1000 * seconds) / count;
  return { meanMs, p99Ms: Math.max(meanMs, 1000 * (latencyBounds[Math.min(bucket, latencyBounds.length - 1)] ?? 0)) };
}

export function figuresOf(timeMs: number, stepMs: number, sums: TrafficSums): FigureStep {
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
