/** What a caller hears when `mayCall` says no: the role that the call needs, and the next step. */
import { CfsError, tenantIdOf } from "@cfs/core";
import { leastRoleFor, limitedRoleOf, needsRole } from "@cfs/trust";
import type { Access, PeerIdentity } from "@cfs/trust";
import { peerName } from "./cluster-trust.ts";

/** Commands take the words "may not call" as a sign that the server may be too old for a call. */
export function callRefusal(identity: PeerIdentity, path: string, access: Access | undefined): CfsError {
  const refusal = (text: string, next?: string): CfsError =>
    new CfsError("NOT_PERMITTED", `${peerName(identity)} ${text}`, { details: next === undefined ? {} : { next } });
  if (tenantIdOf(identity.grants) !== "") {
    const next = "ask an administrator of the cluster; docs/operating/tenants.md says what a tenant can use";
    return refusal(`belongs to a tenant, and may not call ${path}`, next);
  }
  if (access === undefined || access.role === "node") return refusal(`may not call ${path}`);
  const [needed, held] = [leastRoleFor(access), limitedRoleOf(identity.grants)];
  if (held !== null) {
    if (needed !== null && identity.person !== undefined) {
      const details = { next: "ask an administrator to do it, or to give that role to one of your groups" };
      return new CfsError("NOT_PERMITTED", needsRole(needed, `call ${path}`, held).text, { details });
    }
    if (needed !== null) return needsRole(needed, `call ${path}`, held);
    const next = "mounts and gateways need a token without a role: cfs admin token create --client";
    return refusal(`has the role ${held}, which gives no access to files, and may not call ${path}`, next);
  }
  if (needed === null) return refusal(`may not call ${path}`);
  const less = needed === "admin" ? "" : `; the role ${needed} is enough, but cannot mount`;
  return refusal(`may not call ${path}`, `run it as the user of a server, or get a token with --grant admin${less}`);
}
