/**
 * Decides which nodes vote, and how a group gets there (docs/adr/0012-five-voters.md). Pure. Up to
 * six nodes, shards have the voters of the first shard, except those of sixth-node.ts. So one half
 * of four nodes has the majority in every shard. In larger clusters, each shard has its voters in
 * one group of the metadata nodes (voter-groups.ts). Every node has a replica of the first shard,
 * which has the cluster map.
 */
import { failureDomains, sharedHosts } from "@cfs/engine";
import { rootFilesSlot, rulesWithRootFiles } from "@cfs/namespace";
import type { NodeRecord } from "@cfs/namespace";
import type { Configuration, ConfigurationStep } from "@cfs/replication";
import { groupsOfShards, hostsInTurn, rankOf, voterGroups } from "./voter-groups.ts";
import type { VoterGroup } from "./voter-groups.ts";

export interface ClusterView {
  readonly nodes: readonly NodeRecord[];
  /** The present voters of the shard. */
  readonly voters: readonly number[];
  readonly leader: number;
  readonly isUp: (node: number) => boolean;
  /** The node has been down for the whole grace time. */
  readonly isLost: (node: number) => boolean;
  /** Only these nodes get new votes. Default: all. */
  readonly wanted?: ReadonlySet<number>;
  /** They vote only where no other node gives the same safety (slow-nodes.ts). Default: none. */
  readonly slow?: ReadonlySet<number> | undefined;
  /** The group of the shard. Default: all nodes are one. */
  readonly group?: VoterGroup | undefined;
  /** Five or seven (voter-count.ts). Default: five. */
  readonly voterCountMax?: number | undefined;
}

export const metadataNodesMax = 256;

/**
 * Returns the nodes that should have the shards (docs/adr/0014-metadata-nodes.md): the oldest ones
 * of each failure domain in turn. All others only store fragments.
 */
export function metadataNodes(nodes: readonly NodeRecord[], isLost: (node: number) => boolean, nodesMax: number): ReadonlySet<number> {
  const domains = failureDomains(nodes);
  const fit = hostsInTurn(nodes)
    .filter(({ number, state }) => state === "ok" && !isLost(number))
    .map(({ number }) => number);
  const ranked = [...Map.groupBy(fit, (node) => domains.get(node) ?? node).values()]
    .flatMap((members) => members.map((node, rank) => ({ node, rank })))
    .toSorted((one, other) => one.rank - other.rank || one.node - other.node);
  return new Set(ranked.slice(0, nodesMax).map(({ node }) => node));
}

/** By shard. A node that is lost keeps its seat, so its return restores the old voters. */
export function planGroups(
  nodes: readonly NodeRecord[],
  shardCount: number,
  nodesMax: number,
  seatCount = 5,
): readonly (VoterGroup | undefined)[] {
  const seated = metadataNodes(nodes, () => false, nodesMax);
  return groupsOfShards(voterGroups(nodes, seated, nodesMax, seatCount), shardCount, seatCount);
}

/** Whether each shard has voters of its own. */
export function areVotersSpread(nodes: readonly NodeRecord[]): boolean {
  return nodes.filter(({ state }) => state === "ok").length > 6;
}

/**
 * Whether the shard gets the voters of the first one also in a large cluster. A kernel keeps `/`
 * locked while it waits for a file there, so the shard of these files must not go dark alone.
 */
export function votesWithFirst(shard: number, rulesVersion: number, firstVoters: readonly number[], wanted: ReadonlySet<number>): boolean {
  if (shard === 0) return true;
  // Only the first shard may have voters that are no metadata nodes.
  return shard === rootFilesSlot && rulesVersion >= rulesWithRootFiles && firstVoters.every((node) => wanted.has(node));
}

/** Returns the nodes that should vote. A voter stays as long as no other node can replace it. */
export function chooseVoters(
  { nodes, voters, leader, isUp, isLost, wanted, slow, group, voterCountMax = 5 }: ClusterView,
  shard = 0,
): readonly number[] {
  const isFit = ({ number, state }: NodeRecord): boolean => state === "ok" && !isLost(number) && wanted?.has(number) !== false;
  const candidates = new Set(nodes.filter((node) => voters.includes(node.number) || (isFit(node) && isUp(node.number))));
  // Only a confirmed shrink drains all nodes but one.
  const [only, second] = nodes.filter(({ state }) => state === "ok");
  if (only !== undefined && second === undefined && isUp(only.number)) return [only.number];
  // Two voters are worse than one, because each needs the other.
  if (candidates.size < 3) return voters;
  const okCount = [...candidates].filter(({ state }) => state === "ok").length;
  const hosts = sharedHosts(nodes);
  const hostOf = ({ number }: NodeRecord): number => hosts.get(number) ?? number;
  const sizes = hosts.size === 0 ? [] : Array.from(Map.groupBy([...candidates].filter(isFit), hostOf).values(), ({ length }) => length);
  const counts = [voterCountMax, 5, 3].filter((one) => okCount >= one);
  // Hosts with 4, 1 and 1 nodes survive the loss of each with three voters, but not with five.
  const count = counts.find((one) => survivesHost(sizes, one)) ?? counts[0] ?? 3;
  const domains = failureDomains(nodes);
  const domainOf = ({ number }: NodeRecord): string | number => domains.get(number) ?? number;
  const chosen: NodeRecord[] = [];
  const votesBeside = (node: NodeRecord): number => chosen.filter((other) => hostOf(other) === hostOf(node)).length;
  // The first number that differs decides, and the lower one wins.
  const costsOf = (node: NodeRecord): readonly number[] => [
    Number(!isFit(node)),
    Number(count < voters.length && !isUp(node.number)),
    Number(votesBeside(node) >= minorityOf(count)),
    chosen.filter((other) => domainOf(other) === domainOf(node)).length,
    votesBeside(node),
    Number(slow?.has(node.number) === true),
    // All shards of a group fill an empty seat with the same node.
    group === undefined || group.members.includes(node.number) ? -1 : rankOf(~group.id, node.number),
    shard === 0 ? 0 : rankOf(shard, node.number),
    Number(node.number !== leader),
    Number(!voters.includes(node.number)),
    Number(!isUp(node.number)),
    node.number,
  ];
  while (chosen.length < count) {
    const best = [...candidates].reduce((one, other) => (isLower(costsOf(other), costsOf(one)) ? other : one));
    chosen.push(best);
    candidates.delete(best);
  }
  return chosen.map(({ number }) => number).toSorted((one, other) => one - other);
}

const minorityOf = (voterCount: number): number => (voterCount - 1) / 2;

/** Whether hosts with so many nodes can seat the voters, with only a minority on each. */
function survivesHost(sizes: readonly number[], voterCount: number): boolean {
  return sizes.reduce((sum, size) => sum + Math.min(size, minorityOf(voterCount)), 0) >= voterCount;
}

function isLower(one: readonly number[], other: readonly number[]): boolean {
  const at = one.findIndex((cost, index) => cost !== other[index]);
  return (one[at] ?? 0) < (other[at] ?? 0);
}

export interface GroupGoal {
  readonly voters: readonly number[];
  /** These nodes keep a replica without a vote. */
  readonly learners: readonly number[];
}

export interface GroupView {
  readonly configuration: Configuration;
  /** The leader, and the members that are up and have all but the last few entries. */
  readonly caughtUp: ReadonlySet<number>;
}

/** Returns the next change of a group. It is empty when the group is at its goal or has to wait. */
export function nextSteps(goal: GroupGoal, { configuration, caughtUp }: GroupView): readonly ConfigurationStep[] {
  const { voters, votersOutgoing, learners } = configuration;
  if (votersOutgoing.length > 0) return [];
  const members = new Set([...goal.voters, ...goal.learners]);
  const withoutVote = (node: number): ConfigurationStep => ({ type: members.has(node) ? "addLearner" : "remove", node });
  const missing = [...members].filter((node) => !voters.includes(node) && !learners.includes(node));
  const surplus = learners.filter((node) => !members.has(node));
  if (missing.length + surplus.length > 0) return [...missing, ...surplus].map(withoutVote);
  const joining = goal.voters.filter((node) => !voters.includes(node));
  const hasQuorum = 2 * goal.voters.filter((node) => caughtUp.has(node)).length > goal.voters.length;
  if (!hasQuorum || !joining.every((node) => caughtUp.has(node))) return [];
  return [
    ...joining.map((node): ConfigurationStep => ({ type: "addVoter", node })),
    ...voters.filter((node) => !goal.voters.includes(node)).map(withoutVote),
  ];
}
