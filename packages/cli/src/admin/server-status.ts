/**
 * How the state of a server is shown to people: one line for `cfs status`, every figure for
 * `cfs admin status --long`.
 */
import { estimateText, mayFailOf, problemsOf, snapshotsText, storedMeaning, usedText, verdictOf } from "@cfs/api";
import type { Client, Drive, DriveState, Node, NodeRole, StatusReply } from "@cfs/api";
import {
  codeText,
  counted,
  formatBytes,
  formatCount,
  formatDuration,
  hostCountOf,
  releasesOf,
  serverReleasesText,
  shownText,
} from "@cfs/core";
import type { HealthLevel, NodeDetails } from "@cfs/server";
import { notesOf, printProblems, sentenceOf } from "../insight/problem-lines.ts";
import { clientName, clientState, printWaits } from "../mount/mount-waits.ts";
import { right } from "../output/output.ts";
import type { Style, Ui } from "../output/output.ts";
import { scrubText } from "../output/scrub-text.ts";
import { lagText } from "../tier/tier-status.ts";
import { hostsText } from "./hosts.ts";
import { printDarkPaths } from "./dark-paths.ts";
import { codesText } from "./storage-tables.ts";

/** What a server from before clusters reports under other names. */
interface FirstDetails {
  readonly recode: { readonly waiting: number; readonly recoded: number; readonly bytes: number };
  readonly repair: { readonly homeless: number };
  readonly journal: { readonly durableIndex: number };
}

/** The server's own record behind the JSON tree, in today's shape also if the server is older. */
export function detailsOf(status: StatusReply): NodeDetails {
  const details = status.details as unknown as NodeDetails;
  if (Object.hasOwn(details, "reencode")) return details;
  const { recode, repair, journal } = status.details as unknown as FirstDetails;
  const risks = { unreadableBytes: 0, degradedBytes: 0, nodeRiskBytes: 0, domainRiskBytes: 0, exposedLogBytes: 0 };
  return {
    ...details,
    nodes: [],
    drains: [],
    healing: null,
    shards: 1,
    // Such a server does not count what may fail, so `printStatus` leaves that out.
    protection: { isCurrent: true, drives: 0, nodes: 0, domains: 0, domainLabel: null, ...risks },
    journal: { ...details.journal, appliedIndex: journal.durableIndex },
    repair: { ...details.repair, unplaced: repair.homeless },
    reencode: { waiting: recode.waiting, done: recode.recoded, bytes: recode.bytes, hasSpace: true },
  };
}

export const styleByLevel: Readonly<Record<HealthLevel, Style>> = { ok: "green", warning: "yellow", critical: "red" };

const wordByState: Readonly<Record<DriveState, string>> = {
  DRIVE_UNKNOWN: "unknown",
  DRIVE_ONLINE: "ok",
  DRIVE_DRAINING: "draining",
  DRIVE_FAILED: "failed",
  DRIVE_MISSING: "missing",
  DRIVE_REBUILDING: "rebuilding",
  DRIVE_SUSPECT: "suspect",
  DRIVE_AWAY: "away",
};

const styleByState: Readonly<Record<DriveState, Style>> = {
  DRIVE_UNKNOWN: "yellow",
  DRIVE_ONLINE: "green",
  DRIVE_DRAINING: "yellow",
  DRIVE_FAILED: "red",
  DRIVE_MISSING: "red",
  DRIVE_REBUILDING: "yellow",
  DRIVE_SUSPECT: "yellow",
  DRIVE_AWAY: "red",
};

/** Enough of an id to name a drive with. */
export function shortId(driveId: string): string {
  return driveId.slice(0, 8);
}

export function driveWord(state: DriveState): string {
  return wordByState[state];
}

/** The directory of a drive, and its raw device. */
export function placeText({ path, device }: Pick<Drive, "path" | "device">): string {
  return shownText(device ? `${path} with ${device.path}` : path);
}

export function printDrives(drives: readonly Drive[], ui: Ui): void {
  const columns = [
    right("node"),
    "drive",
    "state",
    "class",
    right("data"),
    // Of the file system under the drive, whoever uses it; what cfs uses of it is in the table of
    // space.
    right("fs used"),
    right("fs size"),
    right("errors"),
    "path",
    "",
  ];
  ui.table(
    columns,
    drives.map((drive) => [
      String(drive.node),
      shortId(drive.driveId),
      ui.paint(styleByState[drive.state], driveWord(drive.state)),
      drive.driveClass === "" ? "?" : shownText(drive.driveClass),
      formatBytes(drive.fragmentBytes),
      // A drive that is not there cannot be measured, which is not the same as empty.
      ...(drive.capacityBytes === 0 ? ["?", "?"] : [formatBytes(drive.usedBytes), formatBytes(drive.capacityBytes)]),
      formatCount(drive.readErrors + drive.writeErrors + drive.checksumErrors),
      placeText(drive),
      shownText(drive.reason),
    ]),
  );
}

const wordByRole: Readonly<Record<NodeRole, string>> = {
  ROLE_UNKNOWN: "unknown",
  ROLE_COORDINATES: "coordinates",
  ROLE_VOTES: "votes",
  ROLE_LEARNS: "stores data",
};

/** The details of an older server lack the field. */
function releaseCell(version = ""): string {
  return version === "" ? "?" : shownText(version);
}

export function printNodes(nodes: readonly Node[], ui: Ui): void {
  const columns = [right("node"), "state", "role", "address", right("serves"), right("replicas"), right("drives"), "release", "labels"];
  ui.table(
    columns,
    nodes.map(({ number, state, role, address, leads, replicas, shards, drives, labels, isDraining, maintenanceUntilSec, version }) => [
      String(number),
      `${state === "NODE_UP" ? ui.paint("green", "up") : ui.paint("red", "down")}${maintenanceUntilSec > 0 ? ", maintenance" : ""}`,
      isDraining && role === "ROLE_LEARNS" ? "drains" : `${wordByRole[role]}${isDraining ? ", drains" : ""}`,
      shownText(address),
      `${leads} shard${leads === 1 ? "" : "s"}`,
      `${replicas} of ${shards}`,
      String(drives),
      releaseCell(version),
      shownText(labels.join(" ")),
    ]),
  );
  if (hostCountOf(nodes) < nodes.length) ui.print(`hosts: ${hostsText(nodes)}`);
  if (releasesOf(nodes).length > 1) ui.print(`  ${ui.paint("yellow", "!")} releases are mixed: ${shownText(serverReleasesText(nodes))}`);
}

/** "2 drives, or 1 server, or 1 rack". */
export function spareText({ protection, nodes }: NodeDetails): string {
  return mayFailOf(protection, nodes.length).text;
}

/** Health, room and who is connected, in a line or two. */
export function printServerLine(address: string, status: StatusReply, ui: Ui): void {
  const { health, reencode } = detailsOf(status);
  const { drives, connections, gatewayCount = 0 } = status;
  const online = drives.filter(({ state }) => state === "DRIVE_ONLINE").length;
  const parts = [
    ui.paint(styleByLevel[health.level], health.level),
    `${online} of ${drives.length} drives`,
    usedText(status),
    counted(connections - gatewayCount, "mount"),
    ...(gatewayCount > 0 ? [counted(gatewayCount, "gateway")] : []),
    uptimeText(status),
    ...(reencode.waiting > 0 ? [`${counted(reencode.waiting, "segment")} to re-encode`] : []),
  ];
  ui.print(`server ${address}  ${parts.join("  ")}`);
  printProblems(problemsOf(verdictOf(status).reasons), ui);
  printDarkPaths(detailsOf(status), ui, 10);
}

/** Where every byte of the drives is; the lines add up to the total. */
function trashRows({ trash }: NodeDetails): string[][] {
  if (trash === undefined || trash.directoryCount + trash.entryCount === 0) return [];
  return [["trash", `${counted(trash.entryCount, "deleted name")}; a purge frees at most ${formatBytes(trash.heldBytes)}`]];
}

function printSpace(details: NodeDetails, ui: Ui): void {
  const { space } = details;
  const row = (name: string, bytes: number, meaning: string): string[] => [name, formatBytes(bytes), formatCount(bytes), meaning];
  ui.table(
    ["space", right(""), right("bytes"), ""],
    [
      row("stored", space.liveBytes, storedMeaning),
      row("garbage", space.deadBytes, "deleted data that waits for compaction"),
      row("parity", space.parityBytes, "parity, checksums, tables and padding of fragments"),
      row("journal", space.journalBytes, `all its copies; ${formatBytes(space.journalLiveBytes)} of file data in it are not packed yet`),
      row("metadata", space.stateBytes, "copies of the namespace"),
      row("other", space.otherBytes, "data that was just deleted, and files of other programs"),
      ...(space.absentBytes === 0 ? [] : [row("absent", -space.absentBytes, "counted above, but on missing drives")]),
      row("reserve", space.reserveBytes, "kept free for deletes, compaction and rebuild"),
      row(
        "free",
        space.freeBytes + space.preparedBytes,
        `for new data and its parity; ${formatBytes(space.preparedBytes)} of it are prepared`,
      ),
      row("total", space.rawTotalBytes, "the file systems below the drives"),
    ],
  );
}

export function reductionRows({ reduction }: NodeDetails): [string, string][] {
  if (reduction === undefined || reduction.storedBytes === 0) return [];
  const { logicalBytes, storedBytes } = reduction;
  const ratio = (logicalBytes / storedBytes).toFixed(1);
  return [["reduction", `saves ${estimateText(Math.max(0, logicalBytes - storedBytes))} of ${formatBytes(logicalBytes)}, ${ratio} to 1`]];
}

/** Null without a healthy drive. */
export function layoutText({ layout, codes }: NodeDetails): string | null {
  if (layout === null) return null;
  const isUsual = codes === undefined || (codes.newCode === codeText(layout) && codes.restingCode === codes.newCode);
  return isUsual ? `new data is stored ${layout.k}+${layout.m}` : codesText(codes);
}

export function scrubRows({ scrub }: NodeDetails): [string, string][] {
  return scrub === undefined ? [] : [["scrub", scrubText(scrub)]];
}

function snapshotRows({ snapshots }: NodeDetails): string[][] {
  if (snapshots === undefined || snapshots.count + snapshots.scheduleCount === 0) return [];
  const { count, heldBytes, scheduleCount } = snapshots;
  const schedules = counted(scheduleCount, "schedule");
  return [["snapshots", `${formatCount(count)}; ${snapshotsText(heldBytes)}; ${schedules}`]];
}

function memoryText({ residentBytes, budget }: NodeDetails["memory"]): string {
  const resident = `${formatBytes(residentBytes)} resident`;
  if (budget === undefined) return resident;
  const cache = `${formatBytes(budget.stateCacheUsedBytes)} of ${formatBytes(budget.stateCacheBytes)}`;
  return `${resident}, of a budget of ${formatBytes(budget.totalBytes)}; the cache of the state has ${cache}`;
}

function rows(status: StatusReply, details: NodeDetails): string[][] {
  const { journal, packing, segments, repair, reencode, reads, memory, io } = details;
  return [
    ["cluster", `${status.clusterId}, ${counted(details.shards, "shard")}`],
    ["node", `${status.nodeId}, cfs ${status.version}, ${uptimeText(status)}`],
    ["files", `${formatCount(details.inodes)} inodes; ${usedText(status)}`],
    ...snapshotRows(details),
    ["redundancy", layoutText(details) ?? "none: no healthy drive"],
    ...trashRows(details),
    ...reductionRows(details),
    ...scrubRows(details),
    ...(details.nodes.length === 0 ? [] : [["may fail now", spareText(details)]]),
    ["not packed yet", `${formatBytes(packing.waitingBytes)} in ${counted(packing.waitingWrites, "write")}; ${counted(packing.segmentsPacked, "segment")} packed since the start`],
    ["journal", `${counted(journal.files, "file")} on ${counted(journal.copies, "drive")}, entry ${formatCount(journal.appliedIndex)}, ${formatBytes(journal.pendingBytes)} under way`],
    ["segments", `${formatCount(segments.count)}, ${formatCount(segments.dead)} to be deleted; ${formatCount(segments.compacted)} compacted and ${formatCount(segments.dropped)} deleted since the start`],
    ["repair", `${counted(repair.queued, "fragment")} waiting, ${formatCount(repair.repaired)} repaired (${formatBytes(repair.repairedBytes)})`],
    ["re-encoded", `${counted(reencode.done, "segment")} (${formatBytes(reencode.bytes)}) since the start; ${formatCount(reencode.waiting)} waiting`],
    ["reads", `${formatBytes(reads.bytes)}; ${formatCount(reads.degraded)} rebuilt from parity, ${formatCount(reads.checksumErrors)} wrong checksums`],
    ["memory", memoryText(memory)],
    ["disk access", details.nodes.length > 1 ? `on the coordinator: ${io.description}` : io.description],
  ]; // prettier-ignore
}

export function printStatus(address: string, status: StatusReply, ui: Ui): void {
  const details = detailsOf(status);
  ui.print(`server ${address}  ${ui.paint(styleByLevel[details.health.level], details.health.level)}`);
  const problems = problemsOf(verdictOf(status).reasons);
  printProblems(problems, ui);
  for (const note of notesOf(problems)) ui.print(`  ${sentenceOf(note)}`);
  ui.print();
  ui.table(["", ""], [...rows(status, details), ...(details.tier ? [["S3 tier", `${details.tier.url}: ${lagText(details.tier)}`]] : [])]);
  ui.print();
  if (details.nodes.length > 1) {
    printNodes(details.nodes, ui);
    ui.print();
  }
  printDrives(status.drives, ui);
  ui.print();
  printSpace(details, ui);
  printTransports(details, ui);
  if (details.sessions.length === 0) return;
  ui.print();
  printClients(details.sessions, ui);
  printDarkPaths(details, ui);
  printWaits(status.waits, details.sessions, ui);
}

/** Counts the connections that have the same transport for the same reason. */
function printTransports({ connections }: NodeDetails, ui: Ui): void {
  if (connections === undefined || connections.count === 0) return;
  const groups = [...Map.groupBy(connections.list, ({ transport, why }) => `${transport} ${why}`).values()];
  ui.print();
  ui.table(
    ["transport", right("connections"), right("by fabric"), "why"],
    groups.map((group) => [
      shownText(group[0]?.transport ?? ""),
      `${formatCount(group.length)} of ${formatCount(connections.count)}`,
      formatBytes(group.reduce((sum, { fabricBytes }) => sum + fabricBytes, 0)),
      shownText(group[0]?.why ?? ""),
    ]),
  );
}

export function printConnections(status: StatusReply, ui: Ui): void {
  const { count = 0, list = [] } = detailsOf(status).connections ?? {};
  ui.table(
    ["to node", "from", "stream", "transport", "by fabric", "why"],
    list
      .toSorted((one, other) => other.fabricBytes - one.fabricBytes)
      .map(({ node, peer, service, transport, fabricBytes, why }) =>
        [String(node), peer, service, transport, formatBytes(fabricBytes), why].map((text) => shownText(text)),
      ),
  );
  if (count > list.length) ui.print(`and ${formatCount(count - list.length)} more`);
}

/** The mounts that have a session with a server. */
export function printClients(clients: readonly Client[], ui: Ui): void {
  ui.table(
    ["mount", "state", "from", "since", "client", "release"],
    clients.map((client) => [
      clientName(client),
      clientState(client),
      client.peer,
      formatDuration(client.connectedMs / 1000),
      shortId(client.clientId),
      releaseCell(client.version),
    ]),
  );
  // A server of an older release reports no detours.
  for (const { host, mountpoint, detours = [] } of clients) {
    for (const { toNode, relayNode } of detours)
      ui.print(
        `  ${ui.paint("yellow", "!")} ${clientName({ host, mountpoint })} reaches server ${toNode} only through server ${relayNode}`,
      );
  }
}

/** The coordinator makes the status, whichever server was asked. */
export function uptimeText(status: StatusReply): string {
  const { nodes } = detailsOf(status);
  const number = nodes.find(({ role }) => role === "ROLE_COORDINATES")?.number;
  const whose = nodes.length <= 1 ? "" : number === undefined ? "coordinator " : `coordinator (server ${number}) `;
  return `${whose}up ${formatDuration(status.uptimeMs / 1000)}`;
}
