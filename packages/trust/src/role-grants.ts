/** What the grants of a person or a machine let it do in the management of a cluster. */
import { isTenantGrant } from "@cfs/core";

/** Each includes those before it. */
export const clusterRoles = ["viewer", "operator", "admin"] as const;
export type ClusterRole = (typeof clusterRoles)[number];

const tenantAdminPrefix = "tenant-admin:";

/** The highest one. */
export function clusterRoleOf(grants: readonly string[]): ClusterRole | null {
  return clusterRoles.findLast((role) => grants.includes(role)) ?? null;
}

export function hasClusterRole(grants: readonly string[], role: ClusterRole): boolean {
  return clusterRoles.slice(clusterRoles.indexOf(role)).some((enough) => grants.includes(enough));
}

/** It has the id, so that a later tenant of the same name is out of its reach. */
export function tenantAdminGrant(tenantId: string): `tenant-admin:${string}` {
  return `${tenantAdminPrefix}${tenantId}`;
}

export function isTenantAdminGrant(grant: string): boolean {
  return grant.startsWith(tenantAdminPrefix) && isTenantGrant(`tenant:${grant.slice(tenantAdminPrefix.length)}`);
}

/** Null for anybody but the administrator of a tenant. */
export function administeredTenantOf(grants: readonly string[]): string | null {
  return grants.find(isTenantAdminGrant)?.slice(tenantAdminPrefix.length) ?? null;
}
