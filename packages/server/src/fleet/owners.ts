/** Each tenant has volumes and buckets of its own, and so has the root of the file system. */
import { CfsError, rootInode, shownText } from "@cfs/core";
import type { Ports } from "@cfs/engine";
import type { Tenant } from "@cfs/namespace";
import { callingTenant } from "@cfs/trust";
import type { Caller } from "@cfs/trust";

/** A tenant, or the root with an empty id and name. */
export type Owner = Pick<Tenant, "id" | "name" | "root">;

/** Those that the caller may see. Its own one comes first. */
export function ownersFor({ shards }: Ports<"shards">, caller: Caller): Owner[] {
  const own = callingTenant(caller);
  return [{ id: "", name: "", root: rootInode }, ...shards.first.state.trust().tenants.values()].filter(({ id }) => id === (own ?? id));
}

export function ownerNamed(engine: Ports<"shards">, caller: Caller, tenant: string): Owner {
  const found = ownersFor(engine, caller).find(({ name }) => tenant === "" || name === tenant);
  if (found !== undefined) return found;
  // The answer must not tell whether another tenant exists.
  if (callingTenant(caller) !== null)
    throw new CfsError("NOT_PERMITTED", "you manage only your own tenant", { details: { next: "leave the tenant out" } });
  throw new CfsError("NOT_FOUND", `there is no tenant ${shownText(tenant)}`, { details: { next: "see: cfs admin tenant list" } });
}
