/**
 * The limits of single machines, and the weight of background work. They lie in the trust book
 * beside those of the tenants.
 *
 * Invariant: an entry sets at least one figure.
 */
import type { TenantLimits } from "./tenant-records.ts";

export interface RateEntry extends TenantLimits {
  /** Whom it is for. Only the scheduler interprets it (rate-rules.ts in session). */
  readonly key: string;
  /** For people. */
  readonly name: string;
}

export const rateEntriesMax: number = 1_000;

/** An entry without any figure is removed. */
export interface RateChange {
  readonly kind: "setRate";
  readonly entry: RateEntry;
}

export function setsNothing({ bytesPerSec, opsPerSec, weight, latencyMs }: TenantLimits): boolean {
  return bytesPerSec + opsPerSec + weight + latencyMs === 0;
}
