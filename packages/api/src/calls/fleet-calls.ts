/** The definitions of the admin calls about hosts, gateways and volumes. */
import { hasNoNames, quickMs, reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";

const list = { role: "viewer", ...reading, isPolled: true, isInDashboard: true, timeoutMs: quickMs } as const;

export const fleetCalls: CallsAbout<"hostList" | "gatewayList" | "volumeList"> = {
  hostList: { ...list, viewed: hasNoNames },
  gatewayList: {
    ...list,
    // A share often has the name of its directory.
    viewed: (reply) => ({ ...reply, gateways: reply.gateways.map((one) => (one.kind === "nbd" ? one : { ...one, serves: [] })) }),
  },
  // The name of a volume is like that of a tenant.
  volumeList: {
    ...list,
    viewed: (reply) => ({ ...reply, volumes: reply.volumes.map((one) => ({ ...one, snapshots: [] })) }),
    // The handler takes the tenant from the caller.
    managed: { by: ["tenant-admin"], pathOf: () => null },
  },
};
