/** The caches that mounts and gateways have on their local disks. */
import type { ClientCache } from "@cfs/api";
import { cacheTroubleOf, hitPercentOf } from "@cfs/api/mount-states";
import { formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { Badge } from "../parts/badge.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { mountName } from "../text.ts";

type Row = ClientCache & { readonly name: string };

function stateOf(row: Row): JSX.Element {
  if (cacheTroubleOf(row) === 0) return <Badge tone="ok">works</Badge>;
  return <Badge tone="warning">{row.hasTrouble ? "in trouble" : `${formatCount(row.damagedCount)} damaged`}</Badge>;
}

const columns: readonly Column<Row>[] = [
  { title: "Mount or gateway", order: "name", kind: "name", cell: ({ name }) => name },
  { title: "State", order: "-state", cell: stateOf },
  { title: "Hits", order: "-hits", kind: "number", cell: (row) => `${hitPercentOf(row)} %` },
  { title: "Served", order: "-served", kind: "number", isMinor: true, cell: (row) => formatBytes(row.hitBytes) },
  { title: "Used", order: "-used", kind: "number", cell: (row) => formatBytes(row.usedBytes) },
  { title: "Size", order: "-size", kind: "number", isMinor: true, cell: (row) => formatBytes(row.sizeBytes) },
  { title: "Pinned", order: "-pinned", kind: "number", isMinor: true, cell: (row) => formatBytes(row.pinnedBytes) },
  { title: "Evictions", order: "-evictions", kind: "number", isMinor: true, cell: (row) => formatCount(row.evictionCount) },
];

export function ClientCachesPanel(): JSX.Element {
  const { answer, paging } = useServedPage("clientList", { withCache: true }, { everyMs: 3_000, limit: 10 });
  const empty = <Empty title="No mount has a cache" command="cfs mount --cache-dir /nvme/cfs DIRECTORY" />;
  return (
    <LoadedPanel title="Caches on local disks" answer={answer}>
      {({ clients }) => {
        const rows = clients.flatMap((client) => (client.cache ? [{ ...client.cache, name: mountName(client) }] : []));
        return <Table label="Local caches" columns={columns} rows={rows} paging={paging} empty={empty} />;
      }}
    </LoadedPanel>
  );
}
