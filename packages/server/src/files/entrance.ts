/** How a child process connects to its server. */
import type { Address } from "@cfs/core";
import type { SiteHostParts } from "../sites/site-host.ts";
import type { Entrance } from "./restorer-protocol.ts";

export function entranceOf({ trust, drives }: Pick<SiteHostParts, "trust" | "drives">, listen: Address): Entrance {
  const secrets = trust()?.cluster.secrets ?? null;
  const credentials = secrets && { key: secrets.key, certificate: secrets.certificate, authorities: secrets.authorities };
  return { clusterId: drives.clusterId, listen, credentials };
}
