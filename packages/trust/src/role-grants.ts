/** What the grants of a person or a machine let it do in the management of a cluster. */
import { CfsError, isTenantGrant } from "@cfs/core";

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

/** Those who manage one directory: with the grant `manage:PATH`, or `tenant-admin:ID`. */
export type ScopedRole = "manager" | "tenant-admin";

/** The roles below admin. A certificate with one of them reaches no file. */
export function limitedRoleOf(grants: readonly string[]): "viewer" | "operator" | "tenant-admin" | null {
  const role = clusterRoleOf(grants);
  if (role === "admin") return null;
  return role ?? (administeredTenantOf(grants) === null ? null : "tenant-admin");
}

/** The part of the context of a call that says who makes it. */
export interface Caller {
  readonly identity: { readonly role: string; readonly grants: readonly string[] } | null;
  readonly forwardedGrants?: readonly string[];
}

/** Also on the coordinator. Only a node is believed when it says for whom it calls. */
export function callingGrants({ identity, forwardedGrants = [] }: Caller): readonly string[] {
  return identity?.role === "node" ? forwardedGrants : (identity?.grants ?? []);
}

/** The id of the tenant to which a call is confined, or null. */
export function callingTenant(caller: Caller): string | null {
  const grants = callingGrants(caller);
  return limitedRoleOf(grants) === "tenant-admin" ? administeredTenantOf(grants) : null;
}

/** `deed` follows "to". */
export function needsRole(needed: ClusterRole, deed: string, held: string): CfsError {
  const next = `ask an administrator to do it, or to give you the role: by a group of your login, or by cfs admin token create --client --grant ${needed}`;
  return new CfsError("NOT_PERMITTED", `you need the role ${needed} to ${deed}, and you have the role ${held}`, { details: { next } });
}
