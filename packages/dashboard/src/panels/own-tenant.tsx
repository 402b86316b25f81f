/** What the administrator of a tenant sees first: its directory, its machines and its limits. */
import type { Tenant } from "@cfs/api";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { shown } from "../text.ts";

function limitsText({ limits }: Tenant): string {
  const { bytesPerSec = 0, opsPerSec = 0 } = limits ?? {};
  const parts = [bytesPerSec > 0 && `${formatBytes(bytesPerSec)}/s`, opsPerSec > 0 && `${formatCount(opsPerSec)} operations/s`].filter(
    Boolean,
  );
  return parts.length === 0 ? "It has no rate limit." : `It is limited to ${parts.join(" and ")}.`;
}

export function OwnTenantPanel(): JSX.Element {
  return (
    <LoadedPanel title="Your tenant" answer={useCall("tenantList", {}, { everyMs: 60_000 })}>
      {({ tenants: [tenant] }) =>
        tenant === undefined ? (
          <Empty title="Your tenant was removed" />
        ) : (
          <>
            <p class="figure own-tenant">
              <strong>{shown(tenant.name)}</strong> in {shown(tenant.path)}, with {counted(tenant.machineCount, "machine")}
            </p>
            <small>{limitsText(tenant)} An operator of the cluster sets its quota and its limits.</small>
          </>
        )
      }
    </LoadedPanel>
  );
}
