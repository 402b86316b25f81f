/** The tenants, with their directories and limits. */
import type { Tenant } from "@cfs/api";
import { formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { TenantActions, TenantCreateAction } from "../actions/tenants.tsx";
import { useActionColumn } from "../parts/action.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

const limit = (value: number | undefined, format: (value: number) => string): string =>
  value === undefined || value === 0 ? "none" : format(value);

const columns: readonly Column<Tenant>[] = [
  { title: "Tenant", order: "name", kind: "name", cell: ({ name }) => shown(name) },
  { title: "Directory", order: "path", kind: "name", cell: ({ path }) => shown(path) },
  { title: "Machines", order: "-machines", cell: ({ machineCount }) => String(machineCount) },
  { title: "Rate limit", cell: ({ limits }) => limit(limits?.bytesPerSec, (bytes) => `${formatBytes(bytes)}/s`) },
  { title: "Operations limit", cell: ({ limits }) => limit(limits?.opsPerSec, (count) => `${formatCount(count)}/s`) },
];

export function TenantsPanel(): JSX.Element {
  const actions = useActionColumn<Tenant>(["tenantSet", "tenantRemove"], (tenant) => <TenantActions tenant={tenant} />);
  const { answer, paging } = useServedPage("tenantList", {}, { everyMs: 30_000, limit: 10 });
  const empty = <Empty title="No team is confined to a directory" command="cfs admin tenant create --help" />;
  return (
    <LoadedPanel title="Tenants" aside={<TenantCreateAction />} answer={answer}>
      {({ tenants }) => <Table label="Tenants" columns={[...columns, ...actions]} rows={tenants} paging={paging} empty={empty} />}
    </LoadedPanel>
  );
}
