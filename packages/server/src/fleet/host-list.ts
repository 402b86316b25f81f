/**
 * Joins servers, mounts and gateways by the names of their hosts. Pure.
 *
 * Invariant: a client names its host itself, so its figures never replace those of a server.
 */
import type { Host, HostListReply, HostListRequest, MemoryUse } from "@cfs/api";
import { pageOf } from "@cfs/core/paging";
import type { ListRules } from "@cfs/core/paging";
import { staleMs } from "./front-ends.ts";
import type { FrontEnd } from "./front-ends.ts";

export interface HostedServer extends Pick<FrontEnd, "host" | "version" | "figures" | "ageMs"> {
  readonly number: number;
  readonly isUp: boolean;
  readonly memory?: MemoryUse | null | undefined;
}

const hostsMax = 10_000;
const versionsMax = 4;
const nameCharsMax = 253;
export const byName: (one: string, other: string) => number = new Intl.Collator("en", { numeric: true }).compare;

function memoryOf(servers: readonly HostedServer[]): MemoryUse | null {
  const uses = servers.flatMap(({ isUp, memory }) => (isUp && memory) || []);
  const sumOf = (name: keyof MemoryUse): number => uses.reduce((sum, use) => sum + use[name], 0);
  return uses.length === 0 ? null : { residentBytes: sumOf("residentBytes"), budgetBytes: sumOf("budgetBytes") };
}

function hostOf(name: string, servers: readonly HostedServer[], fronts: readonly FrontEnd[]): Host {
  const sources = servers.length > 0 ? servers : fronts.map((front) => ({ ...front, isUp: front.state === "connected" }));
  const [newest] = sources.filter(({ figures }) => figures !== null).toSorted((one, other) => one.ageMs - other.ageMs);
  const gatewayCount = fronts.filter(({ gateway }) => gateway !== null).length;
  const versions = new Set([...servers, ...fronts].flatMap(({ version }) => version || []));
  return {
    name: name.slice(0, nameCharsMax),
    state: servers.some(({ isUp }) => !isUp) ? "down" : sources.some(({ isUp }) => isUp) ? "up" : "silent",
    servers: servers.map(({ number }) => number),
    mountCount: fronts.length - gatewayCount,
    gatewayCount,
    versions: [...versions].slice(0, versionsMax),
    figures: newest?.figures ?? null,
    serverMemory: memoryOf(servers),
    ageMs: Math.floor(newest?.ageMs ?? 0),
    isStale: newest !== undefined && (!newest.isUp || newest.ageMs > staleMs),
  };
}

function rankOf({ state, isStale, servers, gatewayCount }: Host): number {
  return [state === "down", state === "silent" || isStale, servers.length > 0, gatewayCount > 0, true].indexOf(true);
}

const rules: ListRules<Host> = {
  textOf: ({ name, state, versions, servers, gatewayCount, mountCount }) =>
    [
      name,
      state,
      ...versions,
      ...servers.map((number) => `server ${number}`),
      gatewayCount > 0 ? "gateways" : "",
      mountCount > 0 ? "mounts" : "",
    ].join(" "),
  keyOf: (host) => [rankOf(host), host.name],
  orders: {
    name: ({ name }) => name,
    state: ({ state }) => state,
    release: ({ versions }) => versions.join(),
    cpu: ({ figures }) => figures?.cpuShare ?? -1,
    memory: ({ figures }) => (figures === null ? -1 : figures.memoryUsedBytes / Math.max(1, figures.memoryBytes)),
    load: ({ figures }) => figures?.load ?? -1,
    budget: ({ serverMemory }) => serverMemory?.residentBytes ?? -1,
  },
};

export function hostList(
  servers: readonly HostedServer[],
  fronts: readonly FrontEnd[],
  { search, countMax, page: query }: HostListRequest,
): HostListReply {
  const serversByHost = Map.groupBy(servers, ({ host }) => host);
  const frontsByHost = Map.groupBy(fronts, ({ host }) => host);
  // These have not been seen since the coordinator began.
  frontsByHost.delete("");
  const all = [...new Set([...serversByHost.keys(), ...frontsByHost.keys()])].map((name) =>
    hostOf(name, serversByHost.get(name) ?? [], frontsByHost.get(name) ?? []),
  );
  const { rows: hosts, page } = query
    ? pageOf(all, rules, query)
    : pageOf(
        all,
        { ...rules, textOf: ({ name, versions }) => [name, ...versions].join(" ") },
        { search, order: "", after: "", limit: countMax || hostsMax },
      );
  return { hosts, omittedCount: page.matchCount - hosts.length, ...(query && { page }) };
}
