/** The mounts that pause at each fail-over (docs/internals/earlier-releases.md). */
import type { Reason } from "@cfs/api";
import { mountName } from "@cfs/core";
import type { EpochDetails } from "./details.ts";
import { reason } from "./reasons.ts";

const namedMax = 3;

/** Null for one server, and without a mount of an earlier release. */
export function epochDetails(mounts: EpochDetails["mounts"], serverCount: number): EpochDetails | null {
  return mounts.length === 0 || serverCount < 2 ? null : { servers: [], mounts };
}

export function epochReasons(details: EpochDetails | null): Reason[] {
  if (details === null) return [];
  const names = details.mounts.map((one) => mountName(one));
  const more = names.length > namedMax ? `, and ${names.length - namedMax} more` : "";
  const text = `each fail-over pauses the mounts that run a release before 0.3.0: ${names.slice(0, namedMax).join(", ")}${more}`;
  return [reason("in-epochs", text, { advice: "upgrade cfs on their machines" })];
}
