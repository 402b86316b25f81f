/** What each node answers for itself, whether it serves or not. */
import type { Node, NodeRole } from "@cfs/api";
import type { Beat, FailedNodes, OwnCalls } from "@cfs/cluster";
import { CfsError, ownVersion } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { firstGroup } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";
import { pidSpace } from "@cfs/rpc";

export interface OwnCallsParts {
  readonly replicas: Pick<Replicas, "driver" | "groups" | "leader" | "map" | "self">;
  readonly isUp: (node: number) => boolean;
  readonly shares: () => Beat["shares"];
  /** Empty while it is not known. */
  readonly releaseOf: (node: number) => string;
  /** Default: no node has a stream to this one. */
  readonly heardAt?: (node: number) => string | null;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Stops the node; called after the answer was given. */
  readonly onShutdown: () => void;
}

/** Time for the answer to reach its caller before the server goes. */
const shutdownDelayMs = 50;

export function nodesOf({ replicas, isUp, shares, releaseOf }: Pick<OwnCallsParts, "replicas" | "isUp" | "shares" | "releaseOf">): Node[] {
  const { map, groups, leader, driver } = replicas;
  const first = driver.status(firstGroup).configuration;
  // The first node has everything until the coordinator reports something else.
  const unreported = (node: number): number => (first.voters.join() === String(node) ? groups.length : 0);
  const shareOf = (node: number): Beat["shares"][number] => shares()[node] ?? { replicas: unreported(node), leads: unreported(node) };
  const roleOf = (node: number): NodeRole => {
    if (node === leader && isUp(node)) return "ROLE_COORDINATES";
    return first.voters.includes(node) || shareOf(node).leads > 0 ? "ROLE_VOTES" : "ROLE_LEARNS";
  };
  const drivesByNode = Map.groupBy(map?.drives ?? [], ({ node }) => node);
  return (map?.nodes ?? [])
    .filter(({ state }) => state !== "removed")
    .map(({ number, id, address, labels, state: wanted, maintenanceUntilSec = 0 }) => ({
      number,
      nodeId: id,
      address,
      labels,
      state: isUp(number) ? "NODE_UP" : "NODE_DOWN",
      isDraining: wanted === "draining",
      maintenanceUntilSec,
      isSelf: number === replicas.self,
      version: releaseOf(number),
      role: roleOf(number),
      ...shareOf(number),
      shards: groups.length,
      drives: (drivesByNode.get(number) ?? []).filter(({ state }) => state !== "removed").length,
    }));
}

export function ownCalls(
  parts: OwnCallsParts & { readonly failed: Pick<FailedNodes, "declare"> },
): Omit<OwnCalls, "events" | "figures" | "busyTimes"> {
  const { clock, logger, onShutdown } = parts;
  return {
    nodeList: async () => ({
      nodes: nodesOf(parts),
      version: ownVersion(),
      nowMs: Date.now(),
      heardAddresses: (parts.replicas.map?.nodes ?? []).map(({ number }) => parts.heardAt?.(number) ?? ""),
      removedIds: (parts.replicas.map?.nodes ?? []).flatMap(({ id, state }) => (state === "removed" ? id : [])),
    }),
    nodeFail: async ({ number }) => {
      const node = nodesOf(parts).find((one) => one.number === number);
      if (node === undefined)
        throw new CfsError("NOT_FOUND", `there is no server ${number}`, { details: { next: "see: cfs admin node list" } });
      if (node.state === "NODE_UP")
        throw new CfsError("INVALID", `server ${number} is up, so nobody waits for it`, {
          details: { next: "if it hangs, stop it first" },
        });
      parts.failed.declare(number, "was given up by an administrator");
      return {};
    },
    shutdown: async ({ graceMs }, { peer }) => {
      logger.info("stopping, as an admin command has asked", { peer, graceMs });
      clock.after(Math.max(graceMs, shutdownDelayMs), onShutdown);
      return { pid: process.pid, pidSpace: pidSpace() };
    },
  };
}
