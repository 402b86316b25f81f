/** Who may call a method. The definition of each call, in `@cfs/api`, has such a rule. */
import { tenantIdOf } from "@cfs/core";
import type { PeerIdentity } from "./identity.ts";
import { managedPathOf } from "./managed-path.ts";
import { hasClusterRole } from "./role-grants.ts";
import type { ClusterRole } from "./role-grants.ts";

export interface Access {
  /**
   * anyone: also without a certificate. renewal: with a certificate that may have ended a while
   * ago. enrolled: any machine of the cluster. root and admin: with that grant.
   */
  readonly role: "anyone" | "renewal" | "enrolled" | "client" | "node" | "root" | ClusterRole;
  /** The machine of a tenant may call it too, if it has the role. The method must confine it. */
  readonly isOpenToTenants?: true;
  /** How the call is confined for the grant `manage:PATH`. Without it, that grant opens nothing. */
  readonly managed?: object;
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

/** `identity`: of a valid certificate; null without one. A method without a rule is closed. */
export function mayCall(identity: PeerIdentity | null, access: Access | undefined): boolean {
  if (access === undefined) return false;
  const { role, isOpenToTenants = false } = access;
  if (role === "anyone") return true;
  if (identity === null || (tenantIdOf(identity.grants) !== "" && !isOpenToTenants)) return false;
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
      if (access.managed !== undefined && managedPathOf(identity.grants) !== null) return true;
      // A node passes on what it has allowed a client.
      return identity.role === "node" || (role === "root" ? identity.grants.includes(role) : hasClusterRole(identity.grants, role));
  }
}
