/** Checks "pnfs", "advertise" and "service". They need a cluster in which gateways can meet. */
import type { GatewayConfig } from "@cfs/nfs/gateway";
import type { Complain } from "../input/config-file.ts";
import { UsageError } from "../input/parse.ts";
import type { ConfigFile } from "./config-schema.ts";

export type PeersKeys = Pick<ConfigFile, "pnfs" | "advertise" | "service">;
type Served = Pick<GatewayConfig, "host" | "port" | "stores" | "shares">;

export function peersOf(
  file: PeersKeys,
  flags: PeersKeys,
  { host, port, stores, shares }: Served,
  complain: Complain,
): GatewayConfig["peers"] {
  const { pnfs = file.pnfs ?? false, advertise = file.advertise, service = file.service ?? null } = flags;
  const wrong = (key: keyof PeersKeys, message: string): never => {
    if (flags[key] === undefined) return complain([key], message);
    throw new UsageError(`--${key}: ${message}`);
  };
  if (advertise !== undefined && !pnfs) wrong("advertise", "only pNFS uses this address; add --pnfs");
  if (!pnfs && service === null) return null;
  const key = service === null ? "pnfs" : "service";
  const byCluster = Map.groupBy(shares, ({ source }) =>
    "metadata" in source && source.content === source.metadata && stores.get(source.metadata)?.type === "cluster" ? source.metadata : null,
  );
  const [local] = byCluster.get(null) ?? [];
  const [store, second] = [...byCluster.keys()].filter((name) => name !== null);
  if (store === undefined) return wrong(key, "other gateways can serve only the files of a cfs cluster; share a directory of one");
  if (second !== undefined) wrong(key, `the shares use the two clusters "${store}" and "${second}"; start a gateway for each`);
  if (service !== null && local !== undefined)
    wrong(key, `no other gateway can take over ${local.name}, which is not a directory of the cluster; give it a gateway of its own`);
  if (pnfs && byCluster.get(store)?.every(({ sec = "sys" }) => sec !== "sys") === true)
    wrong("pnfs", "pNFS reads without Kerberos, which all shares of the cluster demand; leave pNFS out");
  const names = byCluster.get(store)?.map(({ name }) => name) ?? [];
  return { store, shares: names, service, pnfs: pnfs ? { host: advertise?.host ?? host, port: advertise?.port ?? port } : null };
}
