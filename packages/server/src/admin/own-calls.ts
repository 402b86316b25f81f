/** What each node answers for itself, whether it serves or not. */
import type { Clock, Logger } from "@cfs/core";
import { pidSpace } from "@cfs/rpc";
import type { Node, NodeRole } from "@cfs/rpc";
import type { OwnCalls } from "../cluster/serving-calls.ts";
import type { Replicas } from "../engine/replicas.ts";

export interface OwnCallsParts {
  readonly replicas: Pick<Replicas, "driver" | "groups" | "leader" | "map" | "self">;
  readonly isUp: (node: number) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Stops the node; called after the answer was given. */
  readonly onShutdown: () => void;
}

/** Time for the answer to reach its caller before the server goes. */
const shutdownDelayMs = 50;

export function nodesOf({ replicas, isUp }: Pick<OwnCallsParts, "replicas" | "isUp">): Node[] {
  const { map, groups, leader, driver } = replicas;
  const configurations = groups.map((group) => driver.status(group).configuration);
  const [first] = configurations;
  const roleOf = (node: number): NodeRole => {
    if (node === leader && isUp(node)) return "ROLE_SERVES";
    return first?.voters.includes(node) === true ? "ROLE_VOTES" : "ROLE_LEARNS";
  };
  const replicasOf = (node: number): number => {
    // A node without a vote follows only the first shard. A voter of that one votes in all.
    if (first?.voters.includes(replicas.self) !== true) return first?.voters.includes(node) === true ? groups.length : 1;
    return configurations.filter(({ voters, learners }) => voters.includes(node) || learners.includes(node)).length;
  };
  return (map?.nodes ?? [])
    .filter(({ state }) => state !== "removed")
    .map(({ number, id, address, labels, state: wanted }) => ({
      number,
      nodeId: id,
      address,
      labels,
      state: isUp(number) ? "NODE_UP" : "NODE_DOWN",
      isDraining: wanted === "draining",
      isSelf: number === replicas.self,
      role: roleOf(number),
      replicas: replicasOf(number),
      shards: groups.length,
      drives: (map?.drives ?? []).filter(({ node, state }) => node === number && state !== "removed").length,
    }));
}

export function ownCalls(parts: OwnCallsParts): OwnCalls {
  const { clock, logger, onShutdown } = parts;
  return {
    nodeList: async () => ({ nodes: nodesOf(parts) }),
    shutdown: async ({ graceMs }, { peer }) => {
      logger.info("stopping, as an admin command has asked", { peer, graceMs });
      clock.after(Math.max(graceMs, shutdownDelayMs), onShutdown);
      return { pid: process.pid, pidSpace: pidSpace() };
    },
  };
}
