/** The caches that mounts and gateways have on their local disks. */
import type { ClientCache } from "@cfs/api";
import { formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { mountName } from "../text.ts";

type Row = ClientCache & { readonly name: string };

const hitPercent = ({ hitBytes, missBytes }: Row): number => Math.floor((100 * hitBytes) / Math.max(1, hitBytes + missBytes));

const troubleOf = ({ hasTrouble, damagedCount }: Row): number => (hasTrouble ? 2 : Math.min(1, damagedCount));

function stateOf({ hasTrouble, damagedCount }: Row): JSX.Element {
  if (hasTrouble) return <Badge tone="warning">in trouble</Badge>;
  return damagedCount === 0 ? <Badge tone="ok">works</Badge> : <Badge tone="warning">{`${formatCount(damagedCount)} damaged`}</Badge>;
}

const columns: readonly Column<Row>[] = [
  { title: "Mount", kind: "name", cell: ({ name }) => name, by: ({ name }) => name },
  { title: "State", cell: stateOf, by: troubleOf },
  { title: "Hits", kind: "number", cell: (row) => `${hitPercent(row)} %`, by: hitPercent },
  { title: "Served", kind: "number", isMinor: true, cell: (row) => formatBytes(row.hitBytes), by: (row) => row.hitBytes },
  { title: "Used", kind: "number", cell: (row) => formatBytes(row.usedBytes), by: (row) => row.usedBytes },
  { title: "Size", kind: "number", isMinor: true, cell: (row) => formatBytes(row.sizeBytes), by: (row) => row.sizeBytes },
  { title: "Pinned", kind: "number", isMinor: true, cell: (row) => formatBytes(row.pinnedBytes), by: (row) => row.pinnedBytes },
  { title: "Evictions", kind: "number", isMinor: true, cell: (row) => formatCount(row.evictionCount), by: (row) => row.evictionCount },
];

export function ClientCachesPanel(): JSX.Element {
  return (
    <LoadedPanel title="Caches on local disks" answer={useCall("clientList", {})}>
      {({ clients }) => {
        const rows = clients.flatMap((client) => (client.cache ? [{ ...client.cache, name: mountName(client) }] : []));
        if (rows.length === 0) return <Empty title="No mount has a cache" command="cfs mount --cache-dir /nvme/cfs DIRECTORY" />;
        return (
          <Table
            label="Local caches"
            columns={columns}
            rows={rows.toSorted((one, other) => troubleOf(other) - troubleOf(one))}
            rowsAtFirst={10}
          />
        );
      }}
    </LoadedPanel>
  );
}
