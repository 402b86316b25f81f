/** Builds what a gateway does together with others of its cluster: pNFS, and a service. */
import { hostname } from "node:os";
import { sparingLogger } from "@cfs/core";
import { networksOf } from "../v4/gateway-addresses.ts";
import { Roster } from "./roster.ts";
import { takeService } from "./service.ts";
import type { ServerIdentity, ServiceParts } from "./service.ts";
import type { Share } from "../shares/share.ts";
import { Layouts } from "../v4/layouts.ts";
import type { GatewayConfig } from "./gateway-config.ts";
import type { StoreRegistry } from "./store-registry.ts";

export interface PeersParts extends Omit<ServiceParts, "place"> {
  readonly stores: StoreRegistry;
  readonly shares: readonly Share[];
}

export interface Peers extends ServerIdentity {
  readonly layouts: Layouts | null;
  /** Lets other gateways send clients here. Call it when the gateway listens. */
  readonly offer?: () => void;
}

/** `own` is what the state directory says. */
export async function joinPeers(parts: PeersParts, { peers, leaseSeconds }: GatewayConfig, own: ServerIdentity): Promise<Peers> {
  if (peers === null) return { ...own, layouts: null };
  const { clock, logger, owner } = parts;
  const { pnfs, service } = peers;
  const place = await parts.stores.meetingPlace(peers.store);
  const reach = pnfs && { host: hostname(), port: pnfs.port, networks: await networksOf(pnfs.host) };
  const identity = service === null ? own : await takeService({ ...parts, place }, service, leaseSeconds, own);
  if (reach === null) return { ...identity, layouts: null };
  const layouts = new Layouts(
    parts,
    reach.host,
    parts.shares.filter(({ options }) => peers.shares.includes(options.name)),
  );
  const offer = (): void => {
    const roster = new Roster(
      { place, clock, logger: sparingLogger(logger, clock), onOffers: (offers) => layouts.setOffers(offers) },
      { ...reach, shares: [...layouts.fingerprints.values()] },
    );
    owner.defer(() => roster.close());
  };
  return { ...identity, layouts, offer };
}
