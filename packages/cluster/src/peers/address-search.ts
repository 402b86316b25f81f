/**
 * Finds nodes whose addresses the table does not have yet. Only a majority can change the table, so
 * nodes that have moved together must first find each other without it.
 *
 * A node asks its seeds whom they hear, and where. Without a leader it also asks the nodes that it
 * hears itself. So any chain of seeds is enough. The first shard can have a leader whose followers
 * miss each other, and the other shards need them. So a node asks that leader about those that it
 * has never heard, more and more rarely. Nothing is asked while all nodes are heard.
 */
import { adminService } from "@cfs/api";
import type { Node, NodeListReply } from "@cfs/api";
import { CfsError, formatAddress, Periodic, sparingLogger } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { Address, ClientSecurity } from "@cfs/rpc";
import type { PeerLinks } from "./peer-links.ts";

export interface AddressSearchParts {
  readonly replicas: Pick<Replicas, "leader" | "map" | "self">;
  readonly links: Pick<PeerLinks, "addressOf" | "connect" | "heardAt" | "isOpen" | "peers">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly security: () => ClientSecurity | null;
  /** For the simulator. Default: the call `nodeList`. */
  readonly listAt?: (address: string) => Promise<HeardNodes>;
}

interface HeardNodes extends Pick<NodeListReply, "heardAddresses"> {
  readonly nodes: readonly Pick<Node, "number" | "nodeId" | "role" | "isSelf">[];
}

const lookMs = 1_000;
const strangerStrideMax = 32;
const timeoutMs = 2_000;

/** Returns what ends the search. */
export function searchAddresses(parts: AddressSearchParts, seeds: readonly Address[]): () => Promise<void> {
  const { replicas, links } = parts;
  const [logger, stop] = [sparingLogger(parts.logger, parts.clock), new AbortController()];
  const met = new Set<number>();
  let turn = 0;
  let strangerLooks = 0;
  const looks = new Periodic(parts, { intervalMs: lookMs, failure: "the search for other servers failed" }, async () => {
    const lost = links.peers.filter((node) => !links.isOpen(node));
    // A node that catches up passes through old versions of the table.
    for (const node of lost) connect(parts, node, links.heardAt(node) ?? "");
    for (const node of links.peers) if (links.isOpen(node)) met.add(node);
    const leader = links.heardAt(replicas.leader);
    const hasLeader = leader !== null;
    const hasStrangers = hasLeader && replicas.leader !== replicas.self && lost.some((node) => !met.has(node));
    strangerLooks = hasStrangers ? strangerLooks + 1 : 0;
    const asksLeader = strangerLooks > 1 && (Number.isInteger(Math.log2(strangerLooks)) || strangerLooks % strangerStrideMax === 0);
    if (hasLeader && !asksLeader && (lost.length === 0 || seeds.length === 0)) return;
    const heard = links.peers.flatMap((node) => links.heardAt(node) ?? []);
    const silent = seeds.map(formatAddress).filter((seed) => !heard.includes(seed));
    const next = hasLeader ? (asksLeader ? leader : undefined) : heard[turn++ % heard.length];
    const asked = [...silent, ...(next === undefined ? [] : [next])].map((address) =>
      ask(parts, address, stop.signal).catch((reason: unknown) => {
        if (!(reason instanceof CfsError)) throw reason;
        if (!hasLeader && address !== next) logger.warn("a seed did not help", { seed: address, reason: reason.message });
      }),
    );
    await Promise.all(asked);
  });
  looks.start();
  return () => {
    stop.abort(new CfsError("INTERRUPTED", "the server stops"));
    return looks.close();
  };
}

function connect({ links, replicas }: AddressSearchParts, node: number, address: string): void {
  if (address !== "" && replicas.map?.nodes[node - 1]?.state !== "removed") links.connect(node, address);
}

async function listAt({ clock, security }: AddressSearchParts, address: string, signal: AbortSignal): Promise<HeardNodes> {
  const options = { timeoutMs, signal };
  await using client = await UnaryClient.open({ clock, security: security() }, addressOf(address), options);
  return await client.call(adminService.nodeList, {}, options);
}

async function ask(parts: AddressSearchParts, address: string, signal: AbortSignal): Promise<void> {
  const { replicas, links } = parts;
  const { nodes, heardAddresses } = await (parts.listAt?.(address) ?? listAt(parts, address, signal));
  const known = replicas.map?.nodes ?? [];
  if (!nodes.some(({ number, nodeId }) => known[number - 1]?.id === nodeId))
    throw new CfsError("INVALID", `${address} is a server of another cluster`);
  for (const { number, role, isSelf } of nodes) {
    // Two nodes that only store fragments need no stream.
    const isNeeded = isSelf || role !== "ROLE_LEARNS" || links.addressOf(number) !== null;
    if (isNeeded && links.heardAt(number) === null) connect(parts, number, heardAddresses[number - 1] ?? (isSelf ? address : ""));
  }
}
