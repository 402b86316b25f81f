/**
 * Where the used space is heading. Pure.
 *
 * The slope is the median of the slopes between all pairs of samples (Theil and Sen), so one large
 * copy or delete does not become a trend.
 * Invariant: it names no day that lies more than ten times as far ahead as the history goes back.
 */
import type { SpaceSample, SpaceTrend } from "@cfs/api";
import { formatBytes, formatDuration } from "@cfs/core";

const dayMs = 86_400_000;
const basisMsMax = 14 * dayMs;
const basisMsMin = 6 * 3_600_000;
const samplesMin = 12;
/** Even steps, so that the finer samples of the last days do not outweigh the others. */
const pointCount = 56;
const reachTimes = 10;
/** Less change over the whole history is noise. */
const steadyShare = 0.001;

function slopeOf(samples: readonly SpaceSample[], firstMs: number, basisMs: number): number {
  const points = [...new Map(samples.map((one) => [Math.floor(((one.timeMs - firstMs) / basisMs) * pointCount), one])).values()];
  const slopes = points
    .flatMap((one, at) => points.slice(at + 1).map((later) => (later.usedBytes - one.usedBytes) / (later.timeMs - one.timeMs)))
    .sort((one, other) => one - other);
  return slopes[Math.floor((slopes.length - 1) / 2)] ?? 0;
}

/** `older`: the oldest first. */
export function spaceTrend(older: readonly SpaceSample[], now: SpaceSample): SpaceTrend {
  const samples = [...older.filter(({ timeMs }) => timeMs >= now.timeMs - basisMsMax && timeMs < now.timeMs), now];
  const firstMs = samples[0]?.timeMs ?? now.timeMs;
  const basisMs = now.timeMs - firstMs;
  const none = { bytesPerDay: 0, fullMs: 0, basisMs };
  if (basisMs < basisMsMin || samples.length < samplesMin)
    return { ...none, state: "unknown", text: "too little history for a trend; it takes six hours" };
  const slope = slopeOf(samples, firstMs, basisMs);
  const over = `over the last ${formatDuration(basisMs / 1000)}`;
  if (Math.abs(slope) * basisMs <= steadyShare * (now.usedBytes + now.availableBytes))
    return { ...none, state: "steady", text: `steady ${over}` };
  const bytesPerDay = Math.round(slope * dayMs);
  const pace = `by ${formatBytes(Math.abs(bytesPerDay))} a day ${over}`;
  if (slope < 0) return { ...none, state: "shrinking", bytesPerDay, text: `shrinks ${pace}` };
  const leftMs = Math.round(now.availableBytes / slope);
  const growing = { ...none, state: "growing", bytesPerDay } as const;
  if (leftMs > reachTimes * basisMs) return { ...growing, text: `grows ${pace}; not full within ${roughly(reachTimes * basisMs)}` };
  return { ...growing, fullMs: now.timeMs + leftMs, text: `grows ${pace}; full in about ${roughly(leftMs)}` };
}

function roughly(ms: number): string {
  return ms >= 2 * dayMs ? `${Math.floor(ms / dayMs)} days` : formatDuration(ms / 1000);
}
