/** The end of all replicas of a node. One that fails does not keep the others open. */
import type { CfsError } from "@cfs/core";
import type { GroupLog } from "./group-log.ts";
import type { GroupReplica } from "./group-replica.ts";

/** Returns the failures. `log` is null if it takes no writes any more. */
export async function closeReplicas<Result>(
  replicas: readonly GroupReplica<Result>[],
  log: GroupLog | null,
  why: CfsError,
): Promise<unknown[]> {
  const problems: unknown[] = [];
  const note = (reason: unknown): number => problems.push(reason);
  const updates = replicas.flatMap((replica) => replica.lastUpdate() ?? []);
  // Commit indexes only: a start works without them, so a full drive is not waited for.
  if (updates.length > 0 && log?.broken === null && log.room === "enough") await log.append(updates).catch(note);
  for (const replica of replicas.toReversed()) await replica.close(why).catch(note);
  return problems;
}
