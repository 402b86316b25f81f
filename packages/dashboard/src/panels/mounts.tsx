/** Who is connected, and who waits for whom. */
import type { Client, ClientListReply, Wait } from "@cfs/api";
import { formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { duration, mountName, shown } from "../text.ts";

function stateOf({ isConnected, isSuspended, detours }: Client): JSX.Element {
  if (isSuspended) return <Badge tone="warning">silent</Badge>;
  if (!isConnected) return <Badge tone="warning">away</Badge>;
  return detours.length === 0 ? <Badge tone="ok">connected</Badge> : <Badge tone="warning">by a detour</Badge>;
}

const troubleOf = ({ isConnected, isSuspended, detours }: Client): number =>
  isSuspended || !isConnected ? 2 : Math.min(1, detours.length);

const mountColumns: readonly Column<Client>[] = [
  { title: "Mount", kind: "name", cell: mountName, by: mountName },
  { title: "State", cell: stateOf, by: troubleOf },
  { title: "Since", kind: "number", cell: ({ connectedMs }) => duration(connectedMs), by: ({ connectedMs }) => connectedMs },
  { title: "Leases", kind: "number", isMinor: true, cell: ({ leases }) => formatCount(leases), by: ({ leases }) => leases },
  { title: "Release", isMinor: true, cell: ({ version }) => shown(version) || "?", by: ({ version }) => version },
  { title: "From", isMinor: true, cell: ({ peer }) => shown(peer) },
  { title: "Client", isMinor: true, cell: ({ clientId }) => <code>{clientId.slice(0, 8)}</code> },
];

export function MountsPanel(): JSX.Element {
  return (
    <LoadedPanel title="Who is connected" answer={useCall("clientList", {})}>
      {({ clients }) =>
        clients.length === 0 ? (
          <Empty title="Nobody has mounted the file system" command="cfs mount DIRECTORY" />
        ) : (
          <Table
            label="Mounts"
            columns={mountColumns}
            rows={clients.toSorted((one, other) => troubleOf(other) - troubleOf(one))}
            rowsAtFirst={10}
          />
        )
      }
    </LoadedPanel>
  );
}

function waitColumns({ clients }: ClientListReply): Column<Wait>[] {
  const nameOf = (id: string): string => {
    const client = clients.find(({ clientId }) => clientId === id);
    return client === undefined ? id.slice(0, 8) : mountName(client);
  };
  return [
    { title: "Who waits", kind: "name", cell: ({ waiter }) => nameOf(waiter) },
    { title: "For whom", kind: "name", cell: ({ holders }) => holders.map(nameOf).join(", ") || "earlier requests" },
    { title: "For what", kind: "name", cell: ({ mode, kind, path, inode }) => `${mode} ${kind} on ${shown(path) || `inode ${inode}`}` },
    { title: "Since", kind: "number", cell: ({ waitedMs }) => duration(waitedMs), by: ({ waitedMs }) => waitedMs },
  ];
}

export function WaitsPanel(): JSX.Element {
  return (
    <LoadedPanel title="Who waits for whom" answer={useCall("clientList", {})}>
      {(reply) =>
        reply.waits.length === 0 ? (
          <p class="unknown">No mount waits for a lock or a lease of another one.</p>
        ) : (
          <Table label="Waits" columns={waitColumns(reply)} rows={reply.waits} rowsAtFirst={10} />
        )
      }
    </LoadedPanel>
  );
}
