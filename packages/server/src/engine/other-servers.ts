/** Joins the sessions of this node with those of the other nodes that serve. */
import { CfsError } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { ownerOf, shardOf } from "@cfs/namespace";
import type { OtherServers, SessionServer } from "@cfs/session/server";
import type { Shards } from "./shards.ts";

export interface OtherServersParts {
  readonly shards: Shards;
  readonly sessions: () => SessionServer;
  readonly usages: OtherServers["usages"];
  readonly addressOf: (node: number) => string | null;
}

export function otherServers({ shards, sessions, usages, addressOf }: OtherServersParts): OtherServers {
  const { team } = shards;
  const { epoch, nodes, owners, others, isCoordinator } = team;
  const callsOf = team.offer({
    hasSession: (clientId: ClientId) => sessions().has(clientId),
    endSession: (clientId: ClientId, why: string) => sessions().evict(clientId, why),
    fenceSession: (clientId: ClientId, why: string) => sessions().fence(clientId, why),
    forgetSession: (clientId: ClientId) => sessions().forget(clientId),
  });
  const { hasSession, endSession } = callsOf(team.coordinator);
  const servers = others.length === 0 ? [] : owners.map((node) => nodes.indexOf(node));
  return {
    isCoordinator,
    map: { epoch, others: nodes.slice(1).map((node) => addressOf(node) ?? ""), servers },
    hasSession,
    endSession,
    fence: (clientId, why) => Promise.all(others.map((node) => callsOf(node).fenceSession(clientId, why))),
    forget: (clientId) => Promise.all(others.map((node) => callsOf(node).forgetSession(clientId))),
    read: (wanted) => shards.access(shardOf(ownerOf(wanted), shards.count)).read(wanted),
    usages: () => (isCoordinator ? usages() : Promise.reject(new CfsError("INVALID", "only the coordinator has the statistics"))),
  };
}
