/** The definitions of the admin calls about other sites. */
import type { SiteSetRequest } from "../generated/messages.ts";
import { reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";
import { rate, setting, withParts } from "./sentence.ts";
import type { Part } from "./sentence.ts";
import { viewedSite } from "./hidden-names.ts";

/** These calls can wait for the other site. */
const siteMs = 180_000;
const shared = (path: string): string => (path === "" ? "the shared directories" : path);

function linkParts({
  addresses,
  conduit = "",
  listen = "",
}: Pick<SiteSetRequest, "addresses"> & { conduit?: string; listen?: string }): Part[] {
  return [listen && `listen on ${listen}`, addresses.length > 0 && `reached at ${addresses.join(" ")}`, conduit && `conduit ${conduit}`];
}

export const siteCalls: CallsAbout<"site"> = {
  siteToken: {
    role: "admin",
    timeoutMs: siteMs,
    audit: "create site token",
    event: (request) => withParts(`invited another site to ${request.path}`, [request.isOneWay && "one way", ...linkParts(request)]),
  },
  siteAdd: {
    role: "admin",
    timeoutMs: siteMs,
    audit: "add site",
    event: (request) =>
      withParts(`begun to replicate ${request.path} with another site`, [
        request.isOneWay && "one way",
        request.isMerged && "merged with its files",
        setting("bandwidth", request.bytesPerSec || undefined, rate),
        ...linkParts(request),
      ]),
  },
  siteSet: {
    role: "admin",
    timeoutMs: siteMs,
    audit: "set site",
    event: (request) =>
      withParts(`set the replication of ${shared(request.path)}`, [
        setting("bandwidth limit", request.bytesPerSec, rate),
        request.role && `role ${request.role}`,
        ...linkParts(request),
      ]),
  },
  sitePromote: {
    role: "admin",
    timeoutMs: siteMs,
    audit: "promote site",
    event: ({ path }) => `let ${shared(path)} take writes on this site`,
  },
  siteRotate: {
    role: "admin",
    timeoutMs: siteMs,
    audit: "rotate site keys",
    event: ({ path }) => `asked for new keys for ${shared(path)}`,
  },
  siteRemove: { role: "admin", timeoutMs: siteMs, audit: "remove site", event: ({ path }) => `ended the replication of ${shared(path)}` },
  siteVerify: { role: "operator", audit: null },
  siteResolve: {
    role: "admin",
    isInDashboard: true,
    timeoutMs: siteMs,
    audit: "resolve conflict",
    event: ({ id, keep }) => `resolved the conflict ${id} with the version of ${keep === "mine" ? "this" : "the other"} site`,
  },
  siteStatus: {
    role: "viewer",
    needsOperator: ({ path }) => path !== "" && "ask about a path",
    viewed: (reply) => ({ ...reply, sites: reply.sites.map(viewedSite) }),
    ...reading,
    isPolled: true,
    isInDashboard: true,
    timeoutMs: siteMs,
  },
  sitePause: {
    role: "operator",
    isRepeatable: true,
    worksWhileDark: true,
    timeoutMs: siteMs,
    audit: "pause site",
    event: ({ path }) => `paused the replication of ${shared(path)}`,
  },
  siteResume: {
    role: "operator",
    isRepeatable: true,
    timeoutMs: siteMs,
    audit: "resume site",
    event: ({ path }) => `resumed the replication of ${shared(path)}`,
  },
  siteConflictList: { role: "operator", ...reading, isPolled: true, isInDashboard: true, timeoutMs: siteMs },
};
