/** Who may call a method. The definition of each call, in `@cfs/api`, has such a rule. */
import { tenantIdOf } from "@cfs/core";
import type { PeerIdentity } from "./identity.ts";
import { managedPathOf } from "./managed-path.ts";
import { hasClusterRole, limitedRoleOf } from "./role-grants.ts";
import type { ClusterRole, ScopedRole } from "./role-grants.ts";

export interface Access {
  /**
   * anyone: also without a certificate. renewal: with a certificate that may have ended a while
   * ago. enrolled: any machine of the cluster. root and admin: with that grant.
   */
  readonly role: "anyone" | "renewal" | "enrolled" | "client" | "node" | "root" | ClusterRole;
  /** The machine of a tenant may call it too, if it has the role. The method must confine it. */
  readonly isOpenToTenants?: true;
  /** Who may call it within one directory. Without it, their grants open nothing. */
  readonly managed?: { readonly by: readonly ScopedRole[] };
  /**
   * Takes the names of files out of a reply for a viewer. With the role "enrolled", null closes the
   * call to viewers, and a call without this is closed to operators too.
   */
  readonly viewed?: object | null;
}

/** Sessions confine a tenant, blocks need a ticket from a session, a relay only passes TLS on. */
export const accessByStream: ReadonlyMap<string, Access> = new Map<string, Access>([
  // The replicator of a coordinator is a client with the certificate of its node.
  ["/cfs.v1.Session/Stream", { role: "enrolled", isOpenToTenants: true }],
  ["/cfs.v1.Blocks/Stream", { role: "enrolled", isOpenToTenants: true }],
  ["/cfs.v1.Relay/Stream", { role: "client", isOpenToTenants: true }],
  ["/cfs.v1.Raft/Stream", { role: "node" }],
  ["/cfs.v1.Drives/Stream", { role: "node" }],
  ["/cfs.v1.Shards/Stream", { role: "node" }],
]);

/** Null for a method that is meant for mounts, gateways or servers. */
export function leastRoleFor({ role, viewed }: Access): ClusterRole | null {
  if (role === "enrolled" && viewed !== undefined) return viewed === null ? "operator" : "viewer";
  return role === "viewer" || role === "operator" || role === "admin" ? role : null;
}

/** `identity`: of a valid certificate; null without one. A method without a rule is closed. */
export function mayCall(identity: PeerIdentity | null, access: Access | undefined): boolean {
  if (access === undefined) return false;
  const { role, isOpenToTenants = false } = access;
  if (role === "anyone") return true;
  if (identity === null || (tenantIdOf(identity.grants) !== "" && !isOpenToTenants)) return false;
  const limited = limitedRoleOf(identity.grants);
  if (limited !== null && role !== "renewal") {
    if (limited === "tenant-admin") return access.managed?.by.includes(limited) === true;
    const least = leastRoleFor(access);
    return least !== null && hasClusterRole(identity.grants, least);
  }
  switch (role) {
    case "renewal":
    case "enrolled":
      return true;
    case "client":
    case "node":
      return identity.role === role;
    case "root":
    case "viewer":
    case "operator":
    case "admin":
      if (access.managed?.by.includes("manager") && managedPathOf(identity.grants) !== null) return true;
      // A node passes on what it has allowed a client.
      return identity.role === "node" || (role === "root" ? identity.grants.includes(role) : hasClusterRole(identity.grants, role));
  }
}
