/** Opens all shards on the leader of the first one, without a coordinator. For tests. */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Replicas } from "../shards/replicas.ts";
import { Shards } from "../shards/shards.ts";
import type { ShardsOptions, ShardsParts } from "../shards/shards.ts";
import { epochsPerTerm, Team } from "../shards/team.ts";
import { Tenures } from "../shards/tenures.ts";

const send = (): Promise<never> => Promise.reject(new CfsError("AGAIN", "no other node serves"));

/** The caller closes their tenures too. */
export async function openAllShards(parts: Omit<ShardsParts, "team" | "tenures">, options: ShardsOptions = {}): Promise<Shards> {
  const { replicas, clock } = parts;
  if (replicas.isOnlyVoter) await replicas.elect();
  const team = loneTeam(replicas, clock);
  const tenures = new Tenures(parts, team, { send, licensedUntilMs: () => 0, admitEarlierMount: () => true, lastTerms: new Map() });
  const shards = await Shards.open({ ...parts, team, tenures }, options);
  await shards.settle();
  return shards;
}

/** A roster in which one node has all shards. */
export function loneTeam({ self, term, groups }: Replicas, clock: Clock, owner: number = self): Team {
  return new Team({ clock, send }, self, { epoch: term * epochsPerTerm, owners: groups.map(() => owner) });
}
