/** The ranges of limits, weights and targets, for tenants and machines. */
import { CfsError } from "@cfs/core";
import type { TenantLimits } from "@cfs/namespace";

export const noLimits: TenantLimits = { bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };
const ranges = [
  ["bytesPerSec", 64 << 10, 2 ** 40, "a rate is from 64K to 1T a second"],
  ["opsPerSec", 10, 10_000_000, "a limit of operations is from 10 to 10,000,000 a second"],
  ["weight", 1, 10_000, "a weight is from 1 to 10,000"],
  ["latencyMs", 1, 60_000, "a latency target is from 1ms to 60s"],
] as const;

export function checkedLimits(limits: TenantLimits): TenantLimits {
  for (const [field, min, max, rule] of ranges)
    if (limits[field] !== 0 && (limits[field] < min || limits[field] > max)) throw new CfsError("INVALID", `${rule}, or 0 for none`);
  return limits;
}
