/** The admin calls about hosts and gateways, on the coordinator. */
import type { Gateway, GatewayListReply, Load, Node } from "@cfs/api";
import type { NodeReports, ServingCalls } from "@cfs/cluster";
import type { Clock } from "@cfs/core";
import type { Ports } from "@cfs/engine";
import { frontEndsOf } from "./front-ends.ts";
import type { FrontEnd } from "./front-ends.ts";
import { byName, hostList } from "./host-list.ts";
import type { LastHosts } from "./last-hosts.ts";

export interface FleetParts {
  readonly engine: Ports<"sessions">;
  readonly status: { readonly nodes: readonly Node[] };
  readonly reports: NodeReports;
  readonly hosts: LastHosts;
  readonly loads: { loadsOf(clientIds: ReadonlySet<string>, isPoll: boolean): Promise<ReadonlyMap<string, Load>> };
  readonly clock: Clock;
}

export type FleetCalls = Pick<ServingCalls, "hostList" | "gatewayList">;

const gatewaysMax = 500;
const servedMax = 8;

async function gatewayList(fronts: readonly FrontEnd[], watch: FleetParts["loads"], isPoll: boolean): Promise<GatewayListReply> {
  const keyOf = ({ state, kind, host, address }: Gateway): string => `${Number(state === "connected")} ${kind} ${host} ${address}`;
  const all = fronts
    .flatMap(({ clientId, host, version, state, gateway }): Gateway[] =>
      gateway === null ? [] : [{ clientId, host, version, state, ...gateway, serves: gateway.serves.slice(0, servedMax), load: null }],
    )
    .toSorted((one, other) => byName(keyOf(one), keyOf(other)));
  const listed = all.slice(0, gatewaysMax);
  const loads = await watch.loadsOf(new Set(listed.map(({ clientId }) => clientId)), isPoll);
  return { gateways: listed.map((one) => ({ ...one, load: loads.get(one.clientId) ?? null })), omittedCount: all.length - listed.length };
}

export function fleetCalls({ engine, status, reports, hosts, loads, clock }: FleetParts): FleetCalls {
  const fronts = (): FrontEnd[] => frontEndsOf(engine.sessions.sessions, engine.sessions.watched, clock.monotonicMs());
  return {
    hostList: async (request) => {
      const { nodes } = status;
      hosts.learn(nodes, reports);
      const servers = nodes.map(({ number, address, version, state }) => {
        const report = hosts.of(number) ?? { host: address, figures: null, ageMs: 0 };
        return { number, version, isUp: state === "NODE_UP", ...report };
      });
      return hostList(servers, fronts(), request);
    },
    gatewayList: ({ isPoll = false }) => gatewayList(fronts(), loads, isPoll),
  };
}
