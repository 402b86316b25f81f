/** Asks a node for a sign of life that no other member can give or withhold for it. */
import { adminService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { ClientSecurity } from "@cfs/rpc";
import type { PeerLinks } from "./peer-links.ts";

export interface DirectProbeParts {
  readonly replicas: Pick<Replicas, "map">;
  readonly links: Pick<PeerLinks, "isOpen" | "addressOf">;
  readonly clock: Clock;
  readonly security: () => ClientSecurity | null;
}

/** Load stretches it. */
const options = { timeoutMs: 500 };

export function directProbe(parts: DirectProbeParts): (nodeId: string) => Promise<boolean> {
  const { replicas, links, clock, security } = parts;
  return async (nodeId) => {
    const number = replicas.map?.nodes.find(({ id }) => id === nodeId)?.number ?? 0;
    // Without a stream the node is down anyway, or this one has no work for it.
    const address = links.isOpen(number) ? links.addressOf(number) : null;
    if (address === null) return false;
    try {
      await using client = await UnaryClient.open({ clock, security: security() }, addressOf(address), options);
      // Every release answers this by itself.
      const { nodes } = await client.call(adminService.nodeList, {}, options);
      return nodes.some((node) => node.isSelf && node.nodeId === nodeId);
    } catch (reason) {
      if (reason instanceof CfsError) return false;
      throw reason;
    }
  };
}
