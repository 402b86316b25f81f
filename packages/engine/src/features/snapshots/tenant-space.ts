/** No quota stops what snapshots hold, so further ones would let a tenant store any amount. */
import { CfsError, formatBytes } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Quotas } from "../quotas/quotas.ts";
import type { Shards } from "../../shards/shards.ts";
import type { HeldSpace } from "./held-space.ts";
import type { Views } from "../../shards/views/views.ts";

export interface TenantSpaceParts {
  readonly shards: Shards;
  readonly views: Pick<Views, "inode">;
  readonly quotas: Pick<Quotas, "report">;
  readonly heldSpace: Pick<HeldSpace, "ofTenant">;
}

/** On the coordinator. Throws if the directory is of a tenant that may get no further snapshot. */
export async function mustFitTenantQuota({ shards, views, quotas, heldSpace }: TenantSpaceParts, directory: InodeNumber): Promise<void> {
  const { state } = shards.first;
  if (state.trust().tenants.size === 0) return;
  const { tenant: root } = state.trees.reductionOf((await views.inode(live, directory))?.tree ?? directory);
  const tenant = [...state.trust().tenants.values()].find((one) => one.root === root);
  if (tenant === undefined) return;
  const [quota] = await quotas.report([{ kind: "directory", id: root }]);
  if (quota === undefined || quota.bytes.hard === 0) return;
  const heldBytes = await heldSpace.ofTenant(tenant.root);
  if (heldBytes === 0 || quota.used.bytes + heldBytes <= quota.bytes.hard) return;
  const use = `${formatBytes(quota.used.bytes)} in files and ${formatBytes(heldBytes)} in snapshots`;
  throw new CfsError("NO_SPACE", `the tenant ${tenant.name} has ${use}, which is more than its quota, so it gets no further snapshot`, {
    details: { next: "delete old snapshots and wait for the next count, or ask an operator to raise the quota" },
  });
}
