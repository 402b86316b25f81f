/** Who is connected, and who waits for whom. */
import type { Client, ClientListReply, Wait } from "@cfs/api";
import { mountStateOf } from "@cfs/api/mount-states";
import { formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { Badge } from "../parts/badge.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { duration, mountName, shown } from "../text.ts";

/** Both panels share one call, until the visitor leaves the first page. */
const polling = { everyMs: 3_000, limit: 10 };

function stateOf(client: Client): JSX.Element {
  const state = mountStateOf(client);
  return <Badge tone={state === "connected" ? "ok" : "warning"}>{state}</Badge>;
}

const mountColumns: readonly Column<Client>[] = [
  { title: "Mount or gateway", order: "name", kind: "name", cell: mountName },
  { title: "State", order: "-state", cell: stateOf },
  { title: "Since", order: "-since", kind: "number", cell: ({ connectedMs }) => duration(connectedMs) },
  { title: "Leases", order: "-leases", kind: "number", isMinor: true, cell: ({ leases }) => formatCount(leases) },
  { title: "Release", order: "release", isMinor: true, cell: ({ version }) => shown(version) || "?" },
  { title: "From", isMinor: true, cell: ({ peer }) => shown(peer) },
  { title: "Client", isMinor: true, cell: ({ clientId }) => <code>{clientId.slice(0, 8)}</code> },
];

export function MountsPanel(): JSX.Element {
  const { answer, paging } = useServedPage("clientList", {}, polling);
  const empty = <Empty title="Nobody has mounted the file system" command="cfs mount DIRECTORY" />;
  return (
    <LoadedPanel title="Who is connected" answer={answer}>
      {({ clients }) => <Table label="Mounts and gateways" columns={mountColumns} rows={clients} paging={paging} empty={empty} />}
    </LoadedPanel>
  );
}

function waitColumns({ waitClients }: ClientListReply): Column<Wait>[] {
  const nameOf = (id: string): string => {
    const client = waitClients.find(({ clientId }) => clientId === id);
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
    <LoadedPanel title="Who waits for whom" answer={useServedPage("clientList", {}, polling).answer}>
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
