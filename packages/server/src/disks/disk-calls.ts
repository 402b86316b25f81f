/** The admin calls about disks. The lists come from memory, so they also have lost servers. */
import { maintenanceService } from "@cfs/api";
import type { Disk, LocatedDrive } from "@cfs/api";
import type { AutoDrain, ClusterDrives, NodeReports, ServingCalls, SpreadingKeeper } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import { blankDrive, memberNamed } from "@cfs/drives";
import type { NodeCalls, OwnDisks } from "@cfs/drives";
import type { Ports } from "@cfs/engine";

export interface DiskCallsParts {
  readonly engine: Ports<"table" | "shards">;
  readonly drives: Pick<ClusterDrives, "members">;
  readonly reports: Pick<NodeReports, "disks">;
  readonly autoDrain: AutoDrain;
  readonly spreading: SpreadingKeeper;
  readonly nodeCalls: NodeCalls;
  readonly upkeep: { readonly disks: OwnDisks };
  readonly isUp: (node: number) => boolean;
}

const lightTimeoutMs = 60_000;

/** The members of the cluster, and then the drives that have left it lately. */
function locatedDrives({ engine, drives, reports, autoDrain }: DiskCallsParts): LocatedDrive[] {
  const { members } = drives;
  const located = (node: number, driveId: string, path: string, state: string): LocatedDrive => {
    const record = reports.disks.of(node);
    const known = record?.drives.find((one) => one.driveId === driveId);
    const server = { node, host: record?.host ?? "", labels: engine.table.nodes[node - 1]?.labels ?? [] };
    return {
      driveId,
      path: path || (known?.path ?? ""),
      disks: known?.disks ?? [],
      ...server,
      state,
      whyNotDrained: autoDrain.whyNotDrained(driveId),
    };
  };
  const left = engine.table.records.filter(({ state }) => state === "removed").map(({ node, id }) => located(node, id, "", "removed"));
  return [
    ...members.map(({ node, driveId, path, state, device }) => ({
      ...located(node, driveId, path, state.replace("DRIVE_", "").replace("ONLINE", "ok").toLowerCase()),
      ...(device && { device }),
    })),
    ...left.filter(({ disks }) => disks.length > 0).toReversed(),
  ];
}

/** A serial number means only that disk of the drive. */
export function driveNamed(all: readonly LocatedDrive[], word: string): LocatedDrive {
  const isMeant = ({ serial }: Disk): boolean => serial !== "" && serial.toLowerCase() === word.trim().toLowerCase();
  const bySerial = all.filter(({ disks }) => disks.some(isMeant));
  const inUse = bySerial.filter(({ state }) => state !== "removed");
  if (new Set(inUse.flatMap(({ host, disks }) => disks.filter(isMeant).map(({ device }) => `${host} ${device}`))).size > 1)
    throw new CfsError("INVALID", `several disks have the serial number ${word}; name a drive by its id; see: cfs admin drive list --long`);
  if (bySerial[0] !== undefined) return { ...bySerial[0], disks: bySerial[0].disks.filter(isMeant) };
  // A directory means its present drive, if it has one.
  const isPresent = all.some(({ path, state }) => path === word && state !== "removed");
  const members = all.map(({ driveId, node, path, state, device }, index) => ({
    ...blankDrive(driveId, node),
    ...(device && { device }),
    index,
    path: isPresent && state === "removed" ? "" : path,
    ...((state === "ok" || state === "suspect") && { state: "DRIVE_ONLINE" as const }),
  }));
  return all[memberNamed(members, word).index] as LocatedDrive;
}

/** Who pulls a disk takes these drives out too. */
export function neighboursOf(drive: LocatedDrive, all: readonly LocatedDrive[]): LocatedDrive[] {
  const isShared = (one: Disk): boolean =>
    drive.disks.some(({ serial, device, port }) => serial === one.serial && (port || device) === (one.port || one.device));
  return all.filter(
    ({ driveId, host, state, disks }) => driveId !== drive.driveId && host === drive.host && state !== "removed" && disks.some(isShared),
  );
}

export function diskCalls(parts: DiskCallsParts): Pick<ServingCalls, "diskList" | "diskLight" | "diskAutoDrain"> {
  return {
    diskList: async ({ nodes, drive: word }) => {
      const all = locatedDrives(parts).filter(({ node }) => nodes.length === 0 || nodes.includes(node));
      const drive = word === "" ? null : driveNamed(all, word);
      return { drives: drive === null ? all : [drive, ...neighboursOf(drive, all)], isAutoDrainOn: parts.autoDrain.isOn };
    },
    diskLight: async ({ drive: word, isOn }) => {
      const { node, driveId, disks } = driveNamed(locatedDrives(parts), word);
      const request = { drive: driveId, isOn, serial: disks.length === 1 ? disks[0]?.serial : undefined };
      const details = { next: `see what is known of it: cfs admin drive locate ${driveId.slice(0, 8)}` };
      if (disks.length === 0) throw new CfsError("NOT_SUPPORTED", `server ${node} has reported no disk for that drive`, { details });
      if (node === parts.engine.shards.team.self) return parts.upkeep.disks.light(request);
      if (!parts.isUp(node)) throw new CfsError("NO_DEVICE", `server ${node} is down, so it cannot switch a light`, { details });
      return parts.nodeCalls.call(node, maintenanceService.switchLight, request, lightTimeoutMs);
    },
    diskAutoDrain: ({ isOn }) => parts.spreading.setAutoDrain(isOn).then(() => ({})),
  };
}
