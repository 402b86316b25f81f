/**
 * Which nodes can be lost together, as their labels say (docs/adr/0084-hosts.md). Pure.
 *
 * Invariant: if the cluster has several hosts, the nodes of each lie in one failure domain.
 */
import { hostNameOf } from "@cfs/core";
import type { NodeRecord } from "@cfs/namespace";

type Nodes = readonly Pick<NodeRecord, "number" | "labels" | "state">[];

const presentOf = (nodes: Nodes): Nodes => nodes.filter(({ state }) => state !== "removed");

function labelsNamed(name: string, nodes: Nodes): ReadonlyMap<number, string> {
  return new Map(
    presentOf(nodes).flatMap(({ number, labels }) =>
      labels.filter((one) => one.startsWith(`${name}=`)).map((one) => [number, one] as const),
    ),
  );
}

const differ = (labels: ReadonlyMap<number, string>): boolean => new Set(labels.values()).size > 1;

/** The zones, or else the racks, if the nodes differ in them. */
function racksOf(nodes: Nodes): ReadonlyMap<number, string> | undefined {
  return ["zone", "rack"].map((name) => labelsNamed(name, nodes)).find(differ);
}

/**
 * By node: its label of the largest unit in which the nodes differ, such as "rack=a". A node
 * without that label has that of its host if it shares one, and is missing otherwise.
 */
export function failureDomains(nodes: Nodes): ReadonlyMap<number, string> {
  const [racks, hosts, shared] = [racksOf(nodes), labelsNamed("host", nodes), sharedHosts(nodes)];
  if (racks !== undefined) return new Map([...[...hosts].filter(([node]) => shared.has(node)), ...racks]);
  return differ(hosts) || (shared.size > 0 && shared.size < presentOf(nodes).length) ? hosts : new Map();
}

/** By node: the first node of its host. A node that has its host to itself is missing. */
export function sharedHosts(nodes: Nodes): ReadonlyMap<number, number> {
  const named = presentOf(nodes).filter((node) => hostNameOf(node) !== undefined);
  if (named.length === 0) return new Map();
  // Each rack may have its own "host=1".
  const racks = racksOf(nodes);
  const hosts = [...Map.groupBy(named, (node) => `${racks?.get(node.number)} ${hostNameOf(node)}`).values()];
  return new Map(hosts.flatMap((own) => (own.length < 2 ? [] : own.map(({ number }) => [number, own[0]?.number ?? number] as const))));
}

/**
 * Placement knows two levels above the drive. Where racks or zones are the upper one, these hosts
 * take the place of their nodes as the lower one. Empty in other clusters.
 */
export function hostsInRacks(nodes: Nodes): ReadonlyMap<number, number> {
  return racksOf(nodes) === undefined ? new Map() : sharedHosts(nodes);
}
