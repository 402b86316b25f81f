/** Why a cluster of several servers works in epochs (docs/internals/fail-over.md#epochs). */
import type { Reason } from "@cfs/api";
import { mountName } from "@cfs/core";
import type { Ports } from "@cfs/engine";
import { rulesWithTenures } from "@cfs/namespace";
import type { ServerFacts } from "./cluster-health.ts";
import type { EpochDetails } from "./details.ts";
import { reason } from "./reasons.ts";

const namedMax = 3;

/** Null for one server, and while each shard fails over by itself. `version`: of this server. */
export function epochDetails(
  { shards, sessions }: Ports<"shards" | "sessions">,
  servers: readonly ServerFacts[],
  version: string,
): EpochDetails | null {
  if (shards.team.isByShard || servers.length < 2) return null;
  const behind = (shards.map?.rulesVersion ?? 0) < rulesWithTenures ? servers.filter((one) => !one.isUp || one.version !== version) : [];
  return { servers: behind.map(({ number }) => number), mounts: sessions.epochMounts };
}

export function epochReasons(details: EpochDetails | null): Reason[] {
  if (details === null) return [];
  const causes = [
    ...details.servers.map((number) => `server ${number} has not reported this release`),
    ...details.mounts.map((one) => `the mount ${mountName(one)} runs an older release`),
  ];
  const text = "a fail-over pauses all mounts";
  if (causes.length === 0) return [reason("in-epochs", text, { advice: "no server or mount needs that any more, so it ends by itself" })];
  const more = causes.length > namedMax ? `, and ${causes.length - namedMax} more` : "";
  const advice = "complete the upgrade";
  return [reason("in-epochs", `${text}: ${causes.slice(0, namedMax).join(", ")}${more}`, { advice })];
}
