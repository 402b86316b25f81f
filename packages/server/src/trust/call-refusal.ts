/** What a caller hears when `mayCall` says no: the role that the call needs, and the next step. */
import { CfsError, tenantIdOf } from "@cfs/core";
import { leastRoleFor, limitedRoleOf, needsRole } from "@cfs/trust";
import type { Access, PeerIdentity } from "@cfs/trust";
import { peerName } from "./cluster-trust.ts";

const verbs =
  /^(?:add|allow|begin|confirm|convert|create|delete|diff|fetch|finish|list|plan|query|read|remove|revoke|rotate|set|show|verify|flush)$/;

/** In the words of the audit log, or else from the name: TokenCreate is "create token". */
function deedOf(path: string, access: Access | undefined): string {
  if (access !== undefined && "audit" in access && typeof access.audit === "string") return `do this (${access.audit})`;
  if (path.endsWith("/Stream")) return `do this (${access?.role === "node" ? "act as a server" : "use files"})`;
  const words = path
    .slice(path.lastIndexOf("/") + 1)
    .split(/(?=[A-Z])/)
    .map((word) => word.toLowerCase());
  return `do this (${(verbs.test(words.at(-1) ?? "") ? [words.at(-1), ...words.slice(0, -1)] : words).join(" ")})`;
}

/** Commands take the words "may not call" as a sign that the server may be too old for a call. */
export function callRefusal(identity: PeerIdentity, path: string, access: Access | undefined): CfsError {
  const refusal = (text: string, next?: string): CfsError =>
    new CfsError("NOT_PERMITTED", `${peerName(identity)} ${text}`, { details: next === undefined ? {} : { next } });
  const deed = deedOf(path, access);
  if (tenantIdOf(identity.grants) !== "") {
    const next = "ask an administrator of the cluster; docs/operating/tenants.md says what a tenant can use";
    return refusal(`belongs to a tenant, and may not ${deed}`, next);
  }
  if (access === undefined) return refusal(`may not call ${path}`);
  if (access.role === "node") return refusal(`may not ${deed}, because only servers may`);
  const [needed, held] = [leastRoleFor(access), limitedRoleOf(identity.grants)];
  if (held !== null) {
    if (needed !== null && identity.person !== undefined) {
      const details = { next: "ask an administrator to do it, or to give that role to one of your groups" };
      return new CfsError("NOT_PERMITTED", needsRole(needed, deed, held).text, { details });
    }
    if (needed !== null) return needsRole(needed, deed, held);
    const next = "mounts and gateways need a token without a role: cfs admin token create --client";
    return refusal(`has the role ${held}, which gives no access to files, and may not ${deed}`, next);
  }
  if (needed === null) return refusal(`may not ${deed}`, access.role === "root" ? "get a token with --grant root" : undefined);
  const less = needed === "admin" ? "" : `; the role ${needed} is enough, but cannot mount`;
  return refusal(`may not ${deed}`, `run it as the user of a server, or get a token with --grant admin${less}`);
}
