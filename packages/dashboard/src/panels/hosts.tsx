/** The machines of servers, mounts and gateways, with CPU, memory and load. */
import type { Host, HostLoad } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { ComponentChildren, JSX } from "preact";
import { Badge } from "../parts/badge.tsx";
import { Meter, toneOfFullness } from "../parts/meter.tsx";
import { useServedPage } from "../parts/paging.ts";
import { LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { duration, percent, shown } from "../text.ts";

function dutiesOf({ servers, mountCount, gatewayCount }: Host): string {
  const duties = [
    servers.length > 0 && `${servers.length === 1 ? "server" : "servers"} ${servers.join(", ")}`,
    gatewayCount > 0 && counted(gatewayCount, "gateway"),
    mountCount > 0 && counted(mountCount, "mount"),
  ];
  return duties.filter(Boolean).join(" · ");
}

function stateOf({ state, isStale, ageMs }: Host): JSX.Element {
  return (
    <>
      <Badge tone={state === "up" ? "ok" : state === "down" ? "critical" : "warning"}>{state === "down" ? "server down" : state}</Badge>
      {isStale && <small class="stale below">figures {duration(ageMs)} old</small>}
    </>
  );
}

function figureColumn(
  title: string,
  valueOf: (load: HostLoad) => number,
  show: (load: HostLoad, value: number) => ComponentChildren,
): Column<Host> {
  return {
    title,
    order: `-${title.toLowerCase()}`,
    cell: ({ figures, isStale }) =>
      figures === null ? (
        <span class="soft">unknown</span>
      ) : (
        <div class={isStale ? "gauge old" : "gauge"}>{show(figures, valueOf(figures))}</div>
      ),
  };
}

function gauge(share: number, whole: string): JSX.Element {
  return (
    <>
      {percent(share, 1)} <small>of {whole}</small>
      <Meter part={share} whole={1} tone={toneOfFullness(share, 1)} />
    </>
  );
}

const columns: readonly Column<Host>[] = [
  {
    title: "Host",
    order: "name",
    kind: "name",
    cell: (host) => (
      <>
        {shown(host.name)} <small class="below">{dutiesOf(host)}</small>
      </>
    ),
  },
  { title: "State", order: "state", cell: stateOf },
  {
    title: "Release",
    order: "release",
    isMinor: true,
    cell: ({ versions }) => shown(versions.join(", ")) || "unknown",
  },
  figureColumn(
    "CPU",
    ({ cpuShare }) => cpuShare,
    ({ coreCount }, share) => gauge(share, counted(coreCount, "core")),
  ),
  figureColumn(
    "Memory",
    (load) => load.memoryUsedBytes / Math.max(1, load.memoryBytes),
    ({ memoryBytes }, share) => gauge(share, formatBytes(memoryBytes)),
  ),
  {
    ...figureColumn(
      "Load",
      ({ load }) => load,
      ({ load }) => load.toFixed(2),
    ),
    kind: "number",
    isMinor: true,
  },
  {
    title: "Server budget",
    order: "-budget",
    isMinor: true,
    cell: ({ serverMemory: use }) =>
      use && (
        <>
          {formatBytes(use.residentBytes)} <small class="below">of {formatBytes(use.budgetBytes)}</small>
        </>
      ),
  },
];

export function HostsPanel(): JSX.Element {
  const { answer, paging } = useServedPage("hostList", {}, { everyMs: 5_000 });
  return (
    <LoadedPanel title="All hosts" aside={<small>Figures of the whole machine</small>} answer={answer}>
      {({ hosts }) => <Table label="Hosts" columns={columns} rows={hosts} paging={paging} />}
    </LoadedPanel>
  );
}
