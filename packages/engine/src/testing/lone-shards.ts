/** Opens all shards on the leader of the first one, without a coordinator. For tests. */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Replicas } from "../shards/replicas.ts";
import { Shards } from "../shards/shards.ts";
import type { ShardsOptions, ShardsParts } from "../shards/shards.ts";
import { epochsPerTerm, Team } from "../shards/team.ts";

export async function openAllShards(parts: Omit<ShardsParts, "team">, options: ShardsOptions = {}): Promise<Shards> {
  const { replicas, clock } = parts;
  if (replicas.isOnlyVoter) await replicas.elect();
  const shards = await Shards.open({ ...parts, team: loneTeam(replicas, clock) }, options);
  await shards.settle();
  return shards;
}

/** An epoch in which one node has all shards. */
export function loneTeam({ self, term, groups }: Replicas, clock: Clock, owner: number = self): Team {
  const send = (): Promise<never> => Promise.reject(new CfsError("AGAIN", "no other node serves"));
  return new Team({ clock, send }, self, { epoch: term * epochsPerTerm, owners: groups.map(() => owner) });
}
