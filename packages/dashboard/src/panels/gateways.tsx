/** The S3, NFS, SMB and NBD gateways that have a session with the cluster. */
import type { Gateway, Load } from "@cfs/api";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { Badge } from "../parts/badge.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { rate, shown } from "../text.ts";

function servedBy({ kind, serves, servedCount }: Gateway): string {
  if (servedCount === undefined) return "unknown";
  if (kind === "s3") return serves.length === 0 ? "buckets" : `buckets in ${shown(serves.join())}`;
  // A viewer gets only the count.
  if (serves.length === 0) return counted(servedCount, kind === "nbd" ? "open volume" : "share");
  return shown(serves.join(", ")) + (servedCount > serves.length ? ` and ${formatCount(servedCount - serves.length)} more` : "");
}

function loadColumn(title: string, name: keyof Load, format: (value: number) => string): Column<Gateway> {
  return {
    title,
    order: `-${name}`,
    kind: "number",
    isMinor: true,
    cell: ({ load }) => (load === null ? "–" : format(load[name])),
  };
}

const columns: readonly Column<Gateway>[] = [
  {
    title: "Gateway",
    order: "name",
    kind: "name",
    cell: ({ kind, host, address }) => (
      <>
        <strong>{kind.toUpperCase()}</strong> on {shown(host)} <small class="below">{shown(address)}</small>
      </>
    ),
  },
  { title: "Serves", kind: "name", cell: servedBy },
  { title: "State", order: "state", cell: ({ state }) => <Badge tone={state === "connected" ? "ok" : "warning"}>{state}</Badge> },
  { title: "Release", order: "release", isMinor: true, cell: ({ version }) => shown(version) || "unknown" },
  loadColumn("Ops/s", "operations", rate),
  loadColumn("Read/s", "readBytes", formatBytes),
  loadColumn("Written/s", "writtenBytes", formatBytes),
];

export function GatewaysPanel(): JSX.Element {
  const { answer, paging } = useServedPage("gatewayList", {}, { everyMs: 2_000 });
  const empty = <Empty title="No gateway is connected" command="cfs gateway --help" />;
  return (
    <LoadedPanel title="All gateways" answer={answer}>
      {({ gateways, omittedCount }) => (
        <>
          <Table label="Gateways" columns={columns} rows={gateways} paging={paging} empty={empty} />
          {omittedCount > 0 && <small>The page Mounts has {counted(omittedCount, "more gateway")}.</small>}
        </>
      )}
    </LoadedPanel>
  );
}
