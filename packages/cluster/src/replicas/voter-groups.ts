/**
 * Divides the metadata nodes into groups of about five or seven, and gives each shard to one
 * (docs/adr/0060-dark-shards.md). Pure.
 *
 * Invariant: the groups follow from the table of nodes alone, so all leaders agree on them. That
 * table never forgets a node, so the seat of one node does not depend on whether others have left.
 */
import { failureDomains, hostsInRacks } from "@cfs/engine";
import type { NodeRecord } from "@cfs/namespace";

export interface VoterGroup {
  /** It stays while members come and go. */
  readonly id: number;
  readonly members: readonly number[];
}

/** For rendezvous hashing. */
export function rankOf(key: number, place: number): number {
  let value = Math.imul(key, 0x9e37_79b1) ^ Math.imul(place, 0x7feb_352d);
  value = Math.imul(value ^ (value >>> 16), 0x85eb_ca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2_ae35);
  return (value ^ (value >>> 16)) >>> 0;
}

/** In a rack, the first node of each host comes before the second one of any. */
export function hostsInTurn(nodes: readonly NodeRecord[]): readonly NodeRecord[] {
  const hosts = hostsInRacks(nodes);
  return [...Map.groupBy(nodes, ({ number }) => hosts.get(number) ?? number).values()]
    .flatMap((own) => own.map((node, turn) => ({ node, turn })))
    .toSorted((one, other) => one.turn - other.turn)
    .map(({ node }) => node);
}

/** `wanted`: the metadata nodes, with those that are down. */
export function voterGroups(
  nodes: readonly NodeRecord[],
  wanted: ReadonlySet<number>,
  nodesMax: number,
  seatCount: number,
): readonly VoterGroup[] {
  const all = nodes.map((node): NodeRecord => ({ ...node, state: "ok" }));
  const domains = failureDomains(all);
  const domainOf = (node: number): string | number => domains.get(node) ?? node;
  // The domains take turns, so neighbours in this row are as far apart as they can be.
  const row = [...Map.groupBy(hostsInTurn(all), ({ number }) => domainOf(number)).values()]
    .flatMap((own) => own.map(({ number }, turn) => ({ number, turn })))
    .toSorted((one, other) => one.turn - other.turn)
    .map(({ number }) => number);
  const blocks = [...Map.groupBy(row, (_, at) => Math.floor(at / seatCount))]
    .map(([id, seats]) => ({ id, members: seats.filter((node) => wanted.has(node)) }))
    .filter(({ members }) => members.length > 0)
    .toSorted((one, other) => other.members.length - one.members.length);
  // A group outlasts an empty seat, or each replacement of a node would move its shards twice.
  const count = Math.max(1, Math.floor(Math.min(Math.min(nodes.length, nodesMax) / seatCount, wanted.size / (seatCount - 1))));
  const groups = blocks.slice(0, count).toSorted((one, other) => one.id - other.id);
  for (const node of blocks.slice(count).flatMap(({ members }) => members)) {
    const costOf = ({ members }: VoterGroup): number =>
      members.length * nodesMax + members.filter((other) => domainOf(other) === domainOf(node)).length;
    groups.reduce((one, other) => (costOf(other) < costOf(one) ? other : one)).members.push(node);
  }
  return groups;
}

/**
 * Returns the group of each shard. Each seat gets about the same number of shards, because a leader
 * can give a shard only to a node of its group.
 */
export function groupsOfShards(groups: readonly VoterGroup[], shardCount: number, seatCount: number): readonly (VoterGroup | undefined)[] {
  const seatsOf = ({ members }: VoterGroup): number => Math.max(seatCount, members.length);
  const share = shardCount / groups.reduce((sum, group) => sum + seatsOf(group), 0);
  const rooms = groups.map((group) => ({ group, left: share * seatsOf(group) }));
  return Array.from({ length: shardCount }, (_, shard) => {
    const [room] = rooms
      .filter(({ left }) => left > 0)
      .toSorted((one, other) => rankOf(shard, ~one.group.id) - rankOf(shard, ~other.group.id));
    if (room !== undefined) room.left--;
    return room?.group;
  });
}
