/** The definitions of the admin calls about mounts, tenants, their limits and access keys. */
import { formatCount } from "@cfs/core";
import type { TenantLimits } from "../generated/messages.ts";
import { hasNoNames, quickMs, reading } from "./definition.ts";
import type { CallsAbout } from "./definition.ts";
import { rate, setting, time, withParts } from "./sentence.ts";
import type { Part } from "./sentence.ts";
import { viewedWait, withoutPath } from "./hidden-names.ts";
import { within } from "./scoped-replies.ts";

function limitParts(limits: { readonly [Field in keyof TenantLimits]?: number | undefined } | null | undefined): Part[] {
  return [
    setting("rate", limits?.bytesPerSec, rate),
    setting("operations", limits?.opsPerSec, (count) => `${formatCount(count)}/s`),
    setting("weight", limits?.weight, formatCount, "as usual"),
    setting("latency target", limits?.latencyMs, time),
  ];
}

export const clientCalls: CallsAbout<"client" | "rate" | "tenant" | "key"> = {
  clientList: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, waits: reply.waits.map(viewedWait) }),
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
    managed: {
      by: ["manager"],
      pathOf: () => null,
      shown: (reply, { has }) => ({ ...reply, waits: reply.waits.filter(({ path }) => has(path)) }),
    },
  },
  clientEvict: {
    role: "admin",
    managed: { by: ["manager"], pathOf: () => null, demands: () => ({ onlyIfAway: true }) },
    worksWhileDark: true,
    timeoutMs: quickMs,
    audit: "evict client",
    event: null,
  },
  rateSet: {
    role: "operator",
    isRepeatable: true,
    worksWhileDark: true,
    audit: "set rate",
    event: (request) => withParts(`set the limits of ${request.client || "background work"}`, limitParts(request)),
  },
  rateList: {
    role: "viewer",
    viewed: hasNoNames,
    managed: {
      by: ["tenant-admin"],
      pathOf: () => null,
      shown: ({ rates }, { tenant }) => ({ rates: rates.filter(({ kind, id }) => kind === "tenant" && id === tenant?.id) }),
    },
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  tenantCreate: {
    role: "admin",
    isInDashboard: true,
    audit: "create tenant",
    event: ({ name, path, limits }) => withParts(`given ${path} to the new tenant ${name}`, limitParts(limits)),
  },
  tenantSet: {
    role: "operator",
    isInDashboard: true,
    timeoutMs: quickMs,
    audit: "set tenant",
    event: ({ name, limits }) => withParts(`set the limits of the tenant ${name}`, limitParts(limits)),
  },
  tenantList: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, tenants: reply.tenants.map(withoutPath) }),
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
    managed: {
      by: ["manager", "tenant-admin"],
      pathOf: () => null,
      shown: async ({ tenants }, scope) => ({ tenants: await within(scope, tenants) }),
    },
  },
  tenantRemove: { role: "admin", isInDashboard: true, audit: "remove tenant", event: ({ name }) => `removed the tenant ${name}` },
  keyCreate: {
    role: "admin",
    managed: {
      by: ["tenant-admin"],
      pathOf: () => null,
      demands: (scope, { tenant }) => ({ tenant: tenant || (scope.tenant?.name ?? "") }),
    },
    isInDashboard: true,
    worksWhileDark: true,
    timeoutMs: quickMs,
    audit: "create access key",
    event: ({ name, uid, gid, groups, tenant, isReadOnly }, { key }) =>
      withParts(`created the access key ${key.accessKey}`, [
        name && `name ${name}`,
        `user ${uid}`,
        `groups ${[gid, ...groups].join(" ")}`,
        tenant && `tenant ${tenant}`,
        isReadOnly && "read only",
      ]),
  },
  keyList: {
    role: "operator",
    managed: {
      by: ["tenant-admin"],
      pathOf: () => null,
      shown: ({ keys }, { tenant }) => ({ keys: keys.filter((key) => key.tenant === tenant?.name) }),
    },
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  keyRevoke: {
    role: "admin",
    // The handlers of this call and of keyCreate check whose key it is.
    managed: { by: ["tenant-admin"], pathOf: () => null },
    isInDashboard: true,
    worksWhileDark: true,
    timeoutMs: quickMs,
    audit: "revoke access key",
    event: ({ accessKey }) => `revoked the access key ${accessKey}`,
  },
  // The gateway of a tenant gets only the access keys of that tenant.
  keyFetch: { role: "root", isOpenToTenants: true, ...reading, isPolled: true },
};
