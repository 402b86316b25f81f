/** Finds the mount that somebody means. */
import type { Client } from "@cfs/api";
import { CfsError } from "@cfs/core";

/** By the beginning of its id, its mount point, or HOST:MOUNTPOINT. */
export function clientNamed(clients: readonly Client[], named: string): Client {
  const found = clients.filter(
    ({ clientId, host, mountpoint }) =>
      named === mountpoint || named === `${host}:${mountpoint}` || (/^[0-9a-f]{4,32}$/.test(named) && clientId.startsWith(named)),
  );
  const [first] = found;
  if (first === undefined) throw new CfsError("NOT_FOUND", `no mount is called ${JSON.stringify(named)}; see: cfs admin client list`);
  if (found.length > 1)
    throw new CfsError("INVALID", `${found.length} mounts are called ${JSON.stringify(named)}: use the id of the client`);
  return first;
}

export function mustBeAway({ clientId, isConnected, isSuspended }: Client): void {
  if (isConnected && !isSuspended) throw new CfsError("NOT_PERMITTED", `client ${clientId} is connected; only an administrator evicts it`);
}
