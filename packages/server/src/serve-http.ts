/** What a node offers at the address of --http, and the gRPC service that leads there. */
import { dashboardService } from "@cfs/api";
import { serveUnary } from "@cfs/rpc";
import type { Address, Route } from "@cfs/rpc";
import { linkHandlers, originOf } from "./dashboard/links.ts";
import { readPageFiles } from "./dashboard/page-files.ts";
import { SignIns } from "./dashboard/sign-ins.ts";
import { DashboardSite } from "./dashboard/site.ts";
import { entranceOf } from "./files/entrance.ts";
import { withHiddenNames } from "./http/hidden-names.ts";
import { HttpServer } from "./http/http-server.ts";
import type { ServerOptions } from "./main.ts";
import type { Node } from "./node.ts";
import type { NodeParts } from "./node-parts.ts";
import { Courier } from "./transfers/courier.ts";
import { trustHandlers } from "./trust/trust-handlers.ts";

export interface HttpService {
  /** Null without --http. */
  readonly address: Address | null;
  readonly routes: readonly Route[];
  /** Null without a dashboard. It signs in only without certificates, where callers are trusted. */
  readonly dashboardUrl: () => Promise<string | null>;
  /** Lets browsers move files through the server's port at this address, until the result ends. */
  readonly openTransfers: (listen: Address) => AsyncDisposable;
  close(): Promise<void>;
}

export async function serveHttp(
  node: Node,
  { clock, machineClock, logger, drives, trust: trustNow }: NodeParts,
  { http, advertise, httpShowsNames, admission }: Pick<ServerOptions, "http" | "advertise" | "httpShowsNames" | "admission">,
  calls: ReturnType<Node["adminCalls"]>,
): Promise<HttpService> {
  const trust = trustNow();
  // A link also grows old while this process is stopped.
  const parts = { clock: machineClock, logger, trust, signIns: new SignIns(machineClock) };
  const courier = new Courier(clock);
  const listen = (address: Address): Promise<HttpServer> => {
    const trustCalls = trust === null ? undefined : trustHandlers({ trust, mounts: () => node.clients });
    const site = new DashboardSite({
      ...parts,
      calls,
      courier,
      admission,
      trustCalls,
      files: readPageFiles(),
      nodeId: drives.nodeId,
      address: () => node.address,
    });
    const certificate = trust === null ? undefined : () => trust.cluster.secrets;
    const sources = { metrics: node.metrics, health: () => node.health };
    return HttpServer.listen({ ...(httpShowsNames === true ? sources : withHiddenNames(sources)), logger, site, certificate }, address);
  };
  const server = http === null ? null : await listen(http);
  const address = server?.address ?? null;
  if (trust !== null && address !== null) trust.logins.settings.origin = originOf(address, advertise, true);
  if (address !== null) node.notices.dashboard = originOf(address, advertise, trust !== null) ?? "";
  const links = linkHandlers(parts, { http: address, advertise });
  const dashboardUrl = async (): Promise<string | null> => {
    const origin = address && originOf(address, advertise, trust !== null);
    if (origin === null || trust !== null) return origin && `${origin}/dashboard/`;
    const context = { signal: new AbortController().signal, peer: "this node", isForwarded: false, identity: null };
    return (await links.link({ visitor: null }, context)).url;
  };
  const openTransfers = (own: Address): AsyncDisposable => {
    courier.entrance = () => entranceOf({ trust: trustNow, drives }, own);
    return { [Symbol.asyncDispose]: () => courier.close() };
  };
  const routes = serveUnary({ clock }, dashboardService, links);
  return { address, routes, dashboardUrl, openTransfers, close: async () => server?.close() };
}
