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

/** The tenant with which these grants end: that of a machine or of an administrator. Or empty. */
export function tenantBehind(grants: readonly string[]): string {
  return tenantIdOf(grants.map((grant) => grant.replace(/^tenant-admin:/, "tenant:")));
}

/** With the name of its tenant in place of the id. A tenant that was removed keeps its id. */
export function shownGrant(grant: string, tenants: readonly { readonly id: string; readonly name: string }[]): string {
  const wanted = tenantBehind([grant]);
  const tenant = tenants.find(({ id }) => id === wanted);
  return tenant === undefined ? grant : grant.slice(0, -wanted.length) + tenant.name;
}
