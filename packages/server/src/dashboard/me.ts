/** Tells the page who has signed in, so that it offers only what the servers will allow. */
import { adminCalls, trustCalls } from "@cfs/api";
import { callingTenant, clusterRoleOf, mayCall } from "@cfs/trust";
import type { Access } from "@cfs/trust";
import { peerName } from "../trust/cluster-trust.ts";
import type { MeReply } from "./contract.ts";
import type { LinkParts } from "./links.ts";
import type { Visitor } from "./sign-ins.ts";

export function shownVisitor(trust: LinkParts["trust"], { identity }: Visitor): MeReply {
  if (identity === null) return { name: "", role: "admin", tenant: null, calls: Object.keys(adminCalls) };
  const tenant = trust?.cluster.book.tenants.get(callingTenant({ identity }) ?? "");
  const allowed = Object.entries<Access>({ ...adminCalls, ...trustCalls }).filter(([, access]) => mayCall(identity, access));
  return {
    name: identity.person ?? (trust?.cluster.book.enrolments.get(identity.id)?.name || peerName(identity)),
    role: identity.role === "node" ? "admin" : (clusterRoleOf(identity.grants) ?? "tenant-admin"),
    tenant: tenant === undefined ? null : { name: tenant.name, path: tenant.path },
    calls: allowed.map(([name]) => name),
  };
}
