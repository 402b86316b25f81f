/**
 * Who gets a link to the dashboard, and who still has access. Nothing here needs a majority.
 *
 * Servers share no sign-ins. Instead a server fetches links of other servers for its visitors, so
 * the page knows where to go when this one dies.
 * Invariant: a chain of such links never outlasts the first sign-in.
 */
import { hostname } from "node:os";
import { dashboardService } from "@cfs/api";
import type { DashboardLinkReply, DashboardLinkRequest, DashboardService, Node } from "@cfs/api";
import { CfsError, formatAddress } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { Address, Handlers } from "@cfs/rpc";
import { fingerprintOf, isGrant, isLoopback } from "@cfs/trust";
import type { PeerIdentity } from "@cfs/trust";
import { loginStanding, withPerson } from "../trust/login/login-standing.ts";
import type { NodeTrust } from "../trust/node-trust.ts";
import { ownAddress } from "../trust/reachable.ts";
import type { SpareLink } from "./contract.ts";
import { linkMs, signInMs } from "./sign-ins.ts";
import type { SignIns, Visitor } from "./sign-ins.ts";

export interface LinkParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signIns: SignIns;
  /** Null on a server without certificates. */
  readonly trust: Pick<NodeTrust, "cluster" | "identities" | "logins" | "security" | "audit" | "check"> | null;
}

export interface LinkPlaces {
  /** Null without --http. */
  readonly http: Address | null;
  readonly advertise: readonly Address[];
}

/** With two servers lost, one link is left. */
const sparesMax = 3;
const askedMax = 8;
const spareTimeoutMs = 2_000;

/** Null where no browser can come: without certificates, only loopback is served. */
export function originOf({ host, port }: Address, advertise: readonly Address[], hasTls: boolean): string | null {
  const isEverywhere = host === "0.0.0.0" || host === "::";
  if (isLoopback(host)) return `http://${formatAddress({ host, port })}`;
  if (!hasTls) return isEverywhere ? `http://127.0.0.1:${port}` : null;
  const names = isEverywhere ? advertise.map((address) => ({ ...address, port })) : [];
  return `https://${ownAddress({ host, port }, names)}`;
}

function visitorOf({ clock, trust }: LinkParts, { visitor = null }: DashboardLinkRequest, caller: PeerIdentity | null): Visitor {
  const keyring = trust?.cluster.label ?? "";
  const untilMs = clock.monotonicMs() + Math.min(signInMs, visitor?.remainingMs ?? signInMs);
  const own = caller?.person === undefined ? undefined : trust?.cluster.book.people.logins.get(caller.id);
  if (visitor === null || caller === null) return { identity: caller, login: own, keyring, untilMs };
  if (caller.role !== "node") throw new CfsError("NOT_PERMITTED", "only a server may ask for the link of somebody else");
  const { id, grants, login: sent = null } = visitor;
  const login = sent === null ? undefined : { ...sent, isSignedOut: false };
  return { identity: withPerson({ role: "client", id, grants: grants.filter(isGrant) }, login), login, keyring, untilMs };
}

export function linkHandlers(parts: LinkParts, { http, advertise }: LinkPlaces): Handlers<DashboardService> {
  const { trust, signIns } = parts;
  return {
    link: async (request, { identity }): Promise<DashboardLinkReply> => {
      const origin = http === null ? null : originOf(http, advertise, trust !== null);
      if (origin === null) {
        const why = http === null ? "it runs without --http" : "it has no certificates, and --http is not on loopback";
        const next = "start it with --http 127.0.0.1:9401, or put `http: 127.0.0.1:9401` into its configuration file";
        throw new CfsError("NOT_FOUND", `this server has no dashboard: ${why}`, { details: { next } });
      }
      const isLocal = origin.startsWith("http:");
      return {
        url: request.isOriginOnly === true ? origin : `${origin}/dashboard/#${signIns.newLink(visitorOf(parts, request, identity))}`,
        validMs: linkMs,
        fingerprint: isLocal || trust === null ? "" : fingerprintOf(trust.cluster.secrets.certificate),
        isLocal,
        host: hostname(),
      };
    },
  };
}

/** Why this visitor has no access any more; null while there is access. */
export function lostAccess({ trust, clock }: LinkParts, { identity, keyring, login }: Visitor): CfsError | null {
  if (trust === null) return null;
  if (identity === null || keyring !== trust.cluster.label) return new CfsError("KEY_EXPIRED", "the authority of the cluster has changed");
  return login === undefined ? trust.cluster.standing(identity) : loginStanding(trust.cluster.book.people, login, clock.wallTime().sec);
}

export async function spareLinks(parts: LinkParts, { identity, untilMs, login }: Visitor, nodes: readonly Node[]): Promise<SpareLink[]> {
  const { clock, logger, trust } = parts;
  const remainingMs = Math.max(0, Math.floor(untilMs - clock.monotonicMs()));
  const visitor = { id: identity?.id ?? "", grants: identity?.grants ?? [], remainingMs, login: login ?? null };
  const ask = async ({ number: node, address }: Node): Promise<SpareLink[]> => {
    try {
      const [target, options] = [addressOf(address), { timeoutMs: spareTimeoutMs }];
      await using client = await UnaryClient.open({ clock, security: trust?.security ?? null }, target, options);
      const { url, isLocal } = await client.call(dashboardService.link, { visitor }, options);
      // The loopback of another machine is not that of the browser, which would send the secret
      // astray.
      return isLocal && !isLoopback(target.host) ? [] : [{ node, url }];
    } catch (reason) {
      logger.debug("another server gave no link to its dashboard", { node, reason: CfsError.from(reason).message });
      return [];
    }
  };
  const others = nodes.filter(({ isSelf, state }) => !isSelf && state === "NODE_UP").slice(0, askedMax);
  return (await Promise.all(others.map(ask))).flat().slice(0, sparesMax);
}
