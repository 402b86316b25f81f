/** The ranges of limits, weights and targets, for tenants and machines. */
import { CfsError, problemOfLimits } from "@cfs/core";
import type { TenantLimits } from "@cfs/namespace";

export const noLimits: TenantLimits = { bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };

export function checkedLimits(limits: TenantLimits): TenantLimits {
  const problem = problemOfLimits(limits);
  if (problem !== null) throw new CfsError("INVALID", problem);
  return limits;
}
