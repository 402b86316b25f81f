/** `cfs admin host|gateway|volume list`: what runs where, as the coordinator knows it. */
import type { Gateway, Host, Volume } from "@cfs/api";
import { volumeStateOf } from "@cfs/api/mount-states";
import { formatBytes, formatCount, formatDuration, shownText } from "@cfs/core";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface SearchFlags extends ServerFlags {
  readonly search?: string;
}

function hostRow({ name, state, servers, mountCount, gatewayCount, versions, figures, isStale, ageMs }: Host): string[] {
  const age = isStale ? `, figures ${formatDuration(ageMs / 1000)} old` : "";
  const names = [
    shownText(name),
    state + age,
    servers.join(",") || "-",
    formatCount(mountCount),
    formatCount(gatewayCount),
    shownText(versions.join(", ")) || "?",
  ];
  if (figures === null) return [...names, "?", "?", "?"];
  const { cpuShare, coreCount, memoryUsedBytes, memoryBytes, load } = figures;
  return [
    ...names,
    `${Math.round(100 * cpuShare)} % of ${coreCount}`,
    `${formatBytes(memoryUsedBytes)} of ${formatBytes(memoryBytes)}`,
    load.toFixed(2),
  ];
}

function gatewayRow({ kind, host, address, serves, servedCount, version, state, load }: Gateway): string[] {
  const restCount = (servedCount ?? 0) - serves.length;
  const served = servedCount === undefined ? "?" : [...serves, ...(restCount > 0 ? [`${restCount} not shown`] : [])].join(", ") || "-";
  const traffic =
    load === null ? ["?", "?", "?"] : [formatCount(load.operations), formatBytes(load.readBytes), formatBytes(load.writtenBytes)];
  return [kind, host, address || "?", served, version || "?", state, ...traffic].map((text) => shownText(text));
}

function volumeRow({ name, tenant, state, sizeBytes, usedBytes, snapshotCount, openOn, writer, movingTo }: Volume): string[] {
  const figures = state === "unknown" ? ["?", "?", "?"] : [formatBytes(sizeBytes), formatBytes(usedBytes), formatCount(snapshotCount)];
  return [
    name,
    tenant || "-",
    volumeStateOf({ state, openOn, writer }),
    ...figures,
    shownText(openOn.join(", ")) || "-",
    shownText(movingTo ? `${writer} (moving to ${movingTo})` : writer) || "-",
  ];
}

async function runHostList({ server, search = "" }: SearchFlags, ui: Ui): Promise<void> {
  const { hosts, omittedCount } = await withAdmin(server, ui, (admin) => admin.hostList({ search, countMax: 0 }));
  ui.result({ hosts, omittedCount }, () => {
    if (hosts.length === 0) ui.print("no host fits this search");
    else ui.table(["host", "state", "servers", "mounts", "gateways", "release", "cpu", "memory", "load"], hosts.map(hostRow));
    if (omittedCount > 0) ui.print(`${formatCount(omittedCount)} more are left out; use --search`);
  });
}

async function runGatewayList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const { gateways, omittedCount } = await withAdmin(server, ui, (admin) => admin.gatewayList({}));
  ui.result({ gateways, omittedCount }, () => {
    if (gateways.length === 0) ui.print("no gateway is connected; see: cfs gateway --help");
    else ui.table(["kind", "host", "address", "serves", "release", "state", "ops/s", "read/s", "written/s"], gateways.map(gatewayRow));
    if (omittedCount > 0) ui.print(`${formatCount(omittedCount)} more are left out; see: cfs admin client list`);
  });
}

async function runVolumeList({ server, search = "" }: SearchFlags, ui: Ui): Promise<void> {
  const volumes = await withAdmin(server, ui, async (admin) => {
    const all: Volume[] = [];
    for (;;) {
      const page = await admin.volumeList({ search, countMax: 0, skipCount: all.length });
      all.push(...page.volumes);
      if (page.volumes.length === 0 || all.length >= page.totalCount) return all;
    }
  });
  // Only the pages of the dashboard have the snapshots, so an empty list would mislead.
  ui.result({ volumes: volumes.map(({ snapshots: _snapshots, ...volume }) => volume) }, () => {
    if (volumes.length === 0) ui.print(search === "" ? "there is no volume; see: cfs volume create --help" : "no volume fits this search");
    else ui.table(["volume", "tenant", "state", "size", "used", "snapshots", "open on", "attached to"], volumes.map(volumeRow));
  });
}

function topicCommand(name: string, description: string, complete: (list: Command) => Command): Command {
  const examples = [
    [`cfs admin ${name} list`, `all ${name}s of the cluster`],
    [`cfs admin ${name} list --json`, "the same for scripts"],
  ] as const;
  return newCommand({ name, description, examples }).addCommand(complete(newCommand({ name: "list", description, examples })));
}

export function adminHostCommand(ui: Ui): Command {
  return topicCommand("host", "list the machines of servers, mounts and gateways, with CPU, memory and load", (list) =>
    list.option("--search <text>", "only hosts with this in their name or release").action((flags: SearchFlags) => runHostList(flags, ui)),
  );
}

export function adminGatewayCommand(ui: Ui): Command {
  return topicCommand("gateway", "list the S3, NFS, SMB and NBD gateways, with their traffic", (list) =>
    list.action((flags: ServerFlags) => runGatewayList(flags, ui)),
  );
}

export function adminVolumeCommand(ui: Ui): Command {
  return topicCommand("volume", "list the volumes of all tenants, and the gateways that have them open", (list) =>
    list
      .option("--search <text>", "only volumes with this in their name or tenant")
      .action((flags: SearchFlags) => runVolumeList(flags, ui)),
  );
}
