/**
 * Gives work to the one of six nodes that has no vote in the first shard
 * (docs/adr/0121-all-six-serve.md). In every sixth shard it takes the seat of one voter. Pure.
 *
 * Invariant: that voter fails together with it if any does. So a host or a rack that has a majority
 * or a minority in the first shard has the same in all.
 */
import { failureDomains, sharedHosts } from "@cfs/engine";
import { rulesWithSixLeaders } from "@cfs/namespace";
import type { Superblock } from "@cfs/namespace";

/** As many as one node leads. The first two shards keep the same voters. */
export function isShardOfSixth(shard: number): boolean {
  return shard % 6 === 2;
}

/**
 * The nodes that should vote in those shards while all are well. `voters`: of the first shard.
 * Undefined in other clusters.
 */
export function seatsWithSixth(
  { nodes, rulesVersion }: Pick<Superblock, "nodes" | "rulesVersion">,
  voters: readonly number[],
  slow: ReadonlySet<number> | undefined,
): readonly number[] | undefined {
  const members = nodes.filter(({ state }) => state === "ok").map(({ number }) => number);
  if (rulesVersion < rulesWithSixLeaders || members.length !== 6 || members.some((node) => slow?.has(node))) return undefined;
  const [sixth, another] = members.filter((node) => !voters.includes(node));
  if (sixth === undefined || another !== undefined) return undefined;
  const neighbourIn = (units: ReadonlyMap<number, unknown>): number | undefined =>
    units.has(sixth) ? voters.findLast((node) => units.get(node) === units.get(sixth)) : undefined;
  const replaced = neighbourIn(sharedHosts(nodes)) ?? neighbourIn(failureDomains(nodes)) ?? voters.at(-1);
  return members.filter((node) => node !== replaced);
}
