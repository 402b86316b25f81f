/** Each server with its drives, by rack and host. The servers need no majority; their drives do. */
import type { Disk, Drive, DriveDevice, DriveState, Node, NodeRole } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { DiskLine } from "../actions/disks.tsx";
import { DriveActions } from "../actions/drives.tsx";
import { ServerActions } from "../actions/servers.tsx";
import { unlessSilent, useCall, useNodes, useStatus } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import type { Tone } from "../parts/badge.tsx";
import { Meter, toneOfFullness } from "../parts/meter.tsx";
import { Pager, Search } from "../parts/pager.tsx";
import { useLocalPage } from "../parts/paging.ts";
import { Empty, Loaded, Panel } from "../parts/panel.tsx";
import { percent, sentence, shown } from "../text.ts";
import { placesOf } from "./places.ts";

const driveStates: Readonly<Record<DriveState, readonly [Tone, string]>> = {
  DRIVE_UNKNOWN: ["plain", "unknown"],
  DRIVE_ONLINE: ["ok", "ok"],
  DRIVE_DRAINING: ["warning", "draining"],
  DRIVE_FAILED: ["critical", "failed"],
  DRIVE_MISSING: ["critical", "missing"],
  DRIVE_REBUILDING: ["warning", "rebuilding"],
  DRIVE_SUSPECT: ["warning", "suspect"],
  DRIVE_AWAY: ["critical", "away"],
};
const roles: Readonly<Record<NodeRole, string>> = {
  ROLE_UNKNOWN: "",
  ROLE_COORDINATES: "coordinates",
  ROLE_VOTES: "votes",
  ROLE_LEARNS: "stores data",
};
/** Above this, servers fold their drives away unless one is in trouble, and there is a search. */
const fewServers = 12;
const pageServers = 24;

const wayText = (way: string, problem: string): string => sentence(problem === "" ? `it uses ${way}` : `no ${way}: ${problem}`);

function DeviceLines({ device }: { readonly device: DriveDevice }): JSX.Element {
  return (
    <>
      <small>
        Raw device <bdi>{shown(device.path)}</bdi>
      </small>
      <small>
        {wayText("NVMe passthrough", device.passthroughProblem)} {wayText("write streams", device.streamsProblem)}
      </small>
    </>
  );
}

function DriveRow({ drive, disks }: { readonly drive: Drive; readonly disks: readonly Disk[] }): JSX.Element {
  const { path, usedBytes, capacityBytes, fragmentBytes, reason } = drive;
  const [tone, word] = driveStates[drive.state] ?? driveStates.DRIVE_UNKNOWN;
  const errorCount = drive.readErrors + drive.writeErrors + drive.checksumErrors;
  const facts = [
    `${formatBytes(fragmentBytes)} of data`,
    // A drive that is not there cannot be measured, which is not the same as empty.
    ...(capacityBytes === 0 ? [] : [`disk of ${formatBytes(capacityBytes)}, ${percent(usedBytes, capacityBytes)} used`]),
    ...(errorCount === 0 ? [] : [counted(errorCount, "error")]),
  ];
  return (
    <li>
      <div class="head">
        <span class="path" title={`${shown(path)} (${drive.driveId.slice(0, 8)})`}>
          <bdi>{shown(path) || drive.driveId.slice(0, 8)}</bdi>
        </span>
        <Badge tone={tone}>{word}</Badge>
      </div>
      <Meter part={usedBytes} whole={capacityBytes} tone={tone === "critical" ? "plain" : toneOfFullness(usedBytes, capacityBytes)} />
      <small>{facts.join(" · ")}</small>
      {reason !== "" && drive.state !== "DRIVE_AWAY" && <small>{sentence(reason)}</small>}
      {drive.device && <DeviceLines device={drive.device} />}
      {disks.map((disk) => (
        <DiskLine key={`${disk.device} ${disk.serial}`} disk={disk} />
      ))}
      <DriveActions drive={drive} />
    </li>
  );
}

/** The cards of a page name the same `servers`, so they share one call. */
function DriveRows({ drives, servers }: { readonly drives: readonly Drive[]; readonly servers: readonly number[] }): JSX.Element {
  const located = useCall("diskList", { nodes: servers, drive: "" }, { everyMs: 10_000 }).data?.drives ?? [];
  const disksOf = ({ driveId }: Drive): readonly Disk[] => located.find((one) => one.driveId === driveId)?.disks ?? [];
  return (
    <ul class="drives">
      {drives.map((drive) => (
        <DriveRow key={drive.driveId} drive={drive} disks={disksOf(drive)} />
      ))}
    </ul>
  );
}

const isCalm = (node: Node, drives: readonly Drive[], warned: ReadonlySet<string>): boolean =>
  node.state === "NODE_UP" &&
  node.maintenanceUntilSec === 0 &&
  drives.every(({ state, driveId }) => state === "DRIVE_ONLINE" && !warned.has(driveId));

function ServerCard({
  node,
  drives,
  servers,
  isOpen,
}: {
  readonly node: Node;
  readonly drives: readonly Drive[];
  readonly servers: readonly number[];
  readonly isOpen: boolean;
}): JSX.Element {
  const [isUnfolded, setIsUnfolded] = useState(false);
  const isUp = node.state === "NODE_UP";
  const isPlanned = node.maintenanceUntilSec > 0;
  // Without a coordinator the drives are not known, and nobody serves.
  const duties = isUp && drives.length > 0 ? [roles[node.role], `serves ${counted(node.leads, "shard")}`] : [];
  return (
    <article class={`server ${isUp || isPlanned ? "" : "critical"}`} aria-label={`Server ${node.number}`}>
      <div class="head">
        <h3>Server {node.number}</h3>
        {node.isDraining && <Badge tone="warning">drains</Badge>}
        {isPlanned && <Badge tone="warning">maintenance</Badge>}
        <Badge tone={isUp ? "ok" : isPlanned ? "plain" : "critical"}>{isUp ? "up" : "down"}</Badge>
      </div>
      <small>{shown([node.address, node.version && `cfs ${node.version}`, ...duties, ...node.labels].filter(Boolean).join(" · "))}</small>
      {drives.length === 0 ? (
        <p class="unknown">{counted(node.drives, "drive")}; their state is not known now.</p>
      ) : (
        <details open={isOpen} onToggle={(event) => setIsUnfolded(event.currentTarget.open)}>
          <summary>{counted(drives.length, "drive")}</summary>
          {(isOpen || isUnfolded) && <DriveRows drives={drives} servers={servers} />}
        </details>
      )}
      <ServerActions node={node} />
    </article>
  );
}

function upText(nodes: readonly Node[]): string {
  return `${nodes.filter(({ state }) => state === "NODE_UP").length} of ${nodes.length} up`;
}

export function ServersPanel(): JSX.Element {
  const [answer, status] = [unlessSilent(useNodes()), useStatus()];
  const nodes = answer.data?.nodes ?? [];
  const drivesByNode = Map.groupBy(status.isError ? [] : (status.data?.drives ?? []), ({ node }) => node);
  const drivesOf = ({ number }: Node): readonly Drive[] => drivesByNode.get(number) ?? [];
  const warned = new Set(status.data?.verdict?.reasons.flatMap(({ level, subject }) => (level === "note" ? [] : subject)));
  const isWell = (node: Node): boolean => isCalm(node, drivesOf(node), warned);
  const { places, restTitle } = placesOf(nodes);
  const rackOf = ({ number }: Node): string => places.get(number) ?? "";
  const isMany = nodes.length > fewServers;
  const { rows, paging } = useLocalPage(
    nodes,
    {
      textOf: (node) => `server ${node.number} ${node.address} ${node.version} ${node.labels.join(" ")}`,
      // Among many, those in trouble come first, with their racks.
      keyOf: (node) => [Number(isMany && isWell(node)), Number(rackOf(node) === ""), rackOf(node), node.number],
      orders: {},
    },
    pageServers,
  );
  if (answer.data === undefined) return <Panel title="All servers">{<Loaded answer={answer}>{() => null}</Loaded>}</Panel>;
  const racks = [...Map.groupBy(rows, rackOf)];
  const servers = rows.map(({ number }) => number);
  const wholeRacks = Map.groupBy(nodes, rackOf);
  const opensDrives = (node: Node): boolean => !isMany || (node.state === "NODE_UP" && !isWell(node));
  return (
    <>
      {isMany && <Search label="Find a server" paging={paging} />}
      <Pager label="Servers" paging={paging} />
      {racks.length === 0 && <Empty title="No server fits this search" />}
      {racks.map(([rack, members]) => (
        <Panel
          key={rack}
          title={rack === "" ? (wholeRacks.size === 1 ? "All servers" : restTitle) : shown(rack.charAt(0).toUpperCase() + rack.slice(1))}
          aside={<small>{upText(wholeRacks.get(rack) ?? [])}</small>}
        >
          <Loaded answer={answer}>
            {() => (
              <div class="servers">
                {members.map((node) => (
                  <ServerCard key={node.number} node={node} drives={drivesOf(node)} servers={servers} isOpen={opensDrives(node)} />
                ))}
              </div>
            )}
          </Loaded>
        </Panel>
      ))}
    </>
  );
}
