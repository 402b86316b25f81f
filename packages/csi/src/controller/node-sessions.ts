/**
 * The sessions of a node of Kubernetes, which carry its id as their host name.
 *
 * A node that was cut off sends its changes when it comes back. They must not land in a volume that
 * a pod on another node has taken over. Invariant: a session that answers is never evicted.
 */
import { adminService } from "@cfs/api";
import type { Client } from "@cfs/api";
import { pause } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { unless } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";

/** An eviction loses unsent changes of all volumes, so a node gets 5 s to come back. */
const lookCount = 10;
const lookMs = 500;

async function sessionsOf(link: ClusterLink, nodeId: string): Promise<Client[]> {
  return (await link.admin(adminService.clientList, {})).clients.filter(({ host }) => host === nodeId);
}

export async function fenceNode(link: ClusterLink, nodeId: string, logger: Logger): Promise<void> {
  // After its start, a server has no host name for the sessions that have not come back.
  if (nodeId === "") return;
  const silentIds = async (): Promise<string[]> =>
    (await sessionsOf(link, nodeId)).filter(({ isConnected, isSuspended }) => isSuspended || !isConnected).map(({ clientId }) => clientId);
  let ids = await silentIds();
  for (let look = 0; look < lookCount && ids.length > 0; look++) {
    await pause(link.clock, lookMs);
    const still = await silentIds();
    ids = ids.filter((id) => still.includes(id));
  }
  for (const client of ids) {
    await unless(["NOT_FOUND"], () => link.admin(adminService.clientEvict, { client }));
    logger.warn("the session of a silent node was evicted, and its unsent changes are lost", { nodeId, clientId: client });
  }
}
