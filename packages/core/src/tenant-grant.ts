/** The grant `tenant:ID`, by which a token or a certificate belongs to one tenant. */

const pattern = /^tenant:([0-9a-f]{32})$/;

export function tenantGrant(id: string): `tenant:${string}` {
  return `tenant:${id}`;
}

export function isTenantGrant(grant: string): boolean {
  return pattern.test(grant);
}

/** Empty for a machine that may use the whole file system. */
export function tenantIdOf(grants: readonly string[] = []): string {
  return grants.find(isTenantGrant)?.slice("tenant:".length) ?? "";
}
