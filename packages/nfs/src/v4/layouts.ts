/**
 * Chooses the gateway from which a client reads a file. Each gateway of a cluster serves each file
 * with the same handle, so any choice stays right, and no layout is ever recalled.
 *
 * Invariant: a layout names only a gateway that has the share with the same rules.
 */
import { hash } from "node:crypto";
import { RecentMap } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { addressFor, addressOf } from "./gateway-addresses.ts";
import type { Offer } from "./gateway-offer.ts";
import type { Peer } from "../rpc/dispatcher.ts";
import type { Share } from "../shares/share.ts";

export interface GatewayRow {
  readonly host: string;
  readonly port: number;
  readonly addresses: readonly string[];
  /** The shares of this gateway that the other one has with the same rules. */
  readonly shares: readonly string[];
  readonly layouts: number;
  readonly errors: number;
}

export interface PnfsReport {
  readonly gateways: readonly GatewayRow[];
  readonly layouts: number;
  readonly errors: number;
}

interface Device {
  readonly offer: Offer;
  /** By the address of a client. */
  readonly addresses: RecentMap<string, string | null>;
  readonly failedAtMs: RecentMap<string, number>;
  /** The number of its last layout. */
  turn: number;
  layouts: number;
  errors: number;
}

export const flexibleFiles = 4;
export const deviceIdBytes = 16;
/** A client that cannot reach a gateway waits for its time limit at each attempt. */
const avoidMs = 600_000;
const clientsMax = 4096;

/** The handle covers the cluster, the name and the directory. */
function fingerprintOf(share: Share): string {
  const { squash, anonymousUid, anonymousGid, allow, needsPrivilegedPort } = share.options;
  const rules = [share.handleOf(share.root), squash, anonymousUid, anonymousGid, allow.toSorted(), needsPrivilegedPort];
  return hash("sha256", JSON.stringify(rules)).slice(0, 24);
}

export class Layouts {
  /** Of the shares that have layouts. A layout is used with AUTH_SYS, so a share must take that. */
  readonly fingerprints: ReadonlyMap<Share, string>;
  readonly #parts: { readonly clock: Pick<Clock, "monotonicMs">; readonly logger: Logger };
  readonly #host: string;
  readonly #devices = new Map<string, Device>();
  readonly #totals = { layouts: 0, errors: 0 };

  constructor(parts: { readonly clock: Pick<Clock, "monotonicMs">; readonly logger: Logger }, host: string, shares: readonly Share[]) {
    this.#parts = parts;
    this.#host = host;
    this.fingerprints = new Map(shares.filter(({ sec }) => sec === "sys").map((share) => [share, fingerprintOf(share)]));
  }

  setOffers(offers: ReadonlyMap<string, Offer>): void {
    const { logger } = this.#parts;
    // A client keeps the address of an id, also over a takeover.
    const byId = new Map([...offers].map((entry) => [hash("sha256", JSON.stringify(entry)).slice(0, deviceIdBytes), entry[1]]));
    for (const [id, { offer }] of this.#devices)
      if (!byId.has(id) && this.#devices.delete(id)) logger.info("a pNFS gateway has gone", { host: offer.host, port: offer.port });
    for (const [id, offer] of byId) {
      if (this.#devices.has(id)) continue;
      const counts = { turn: 0, layouts: 0, errors: 0 };
      this.#devices.set(id, { offer, addresses: new RecentMap(clientsMax), failedAtMs: new RecentMap(clientsMax), ...counts });
      logger.info("a pNFS gateway is there", { host: offer.host, port: offer.port, commonShares: this.#sharesOf(offer).join(" ") });
    }
  }

  #sharesOf({ shares }: Offer): string[] {
    return [...this.fingerprints].filter(([, fingerprint]) => shares.includes(fingerprint)).map(([{ options }]) => options.name);
  }

  /** The gateways take turns. Returns the id of one, or null. */
  choose(share: Share, peer: Peer): string | null {
    const [fingerprint, nowMs] = [this.fingerprints.get(share), this.#parts.clock.monotonicMs()];
    if (fingerprint === undefined) return null;
    const [first] = [...this.#devices]
      .filter(([id, { offer }]) => offer.shares.includes(fingerprint) && this.locate(id, peer) !== null)
      .filter(([, { failedAtMs }]) => nowMs >= (failedAtMs.get(peer.address) ?? -Infinity) + avoidMs)
      .sort(([, one], [, other]) => one.turn - other.turn);
    if (first === undefined) return null;
    const [id, device] = first;
    device.layouts++;
    device.turn = ++this.#totals.layouts;
    return id;
  }

  locate(id: string, peer: Peer): { readonly address: string; readonly port: number } | null {
    const device = this.#devices.get(id);
    if (device === undefined) return null;
    const { host, networks, port } = device.offer;
    const address =
      device.addresses.get(peer.address) ?? device.addresses.set(peer.address, addressFor(peer, networks, host === this.#host));
    return address === null ? null : { address, port };
  }

  /** Only this client avoids the gateway, so no client can turn it off for others. */
  failed(id: string, { address }: Peer, status: number): void {
    const [device, nowMs] = [this.#devices.get(id), this.#parts.clock.monotonicMs()];
    this.#totals.errors++;
    if (device === undefined) return;
    device.errors++;
    if (nowMs < (device.failedAtMs.get(address) ?? -Infinity) + avoidMs) return;
    device.failedAtMs.set(address, nowMs);
    const { host, port } = device.offer;
    const next = "if that gateway runs, check the firewall and its --advertise";
    this.#parts.logger.warn("a client cannot read from a pNFS gateway, and uses the others", { client: address, host, port, status, next });
  }

  report(): PnfsReport {
    const gateways = [...this.#devices.values()].map(({ offer, layouts, errors }) => {
      return {
        host: offer.host,
        port: offer.port,
        addresses: offer.networks.map(addressOf),
        shares: this.#sharesOf(offer),
        layouts,
        errors,
      };
    });
    return { gateways, ...this.#totals };
  }
}
