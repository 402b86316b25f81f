/** What the status knows of the reserve of each drive of this node. Pure. */
import { reserveOf } from "@cfs/drives";
import type { CapacityReport, Member, OwnDrives } from "@cfs/drives";
import type { Drive } from "@cfs/storage";
import type { HealthFacts } from "./health.ts";

type Room = CapacityReport["drives"][number];

/** The number of the file system that has the directory of each drive, by the index of that. */
export function fileSystemsOf(rooms: readonly Room[], members: readonly Member[]): Map<number, number> {
  const beside = members.flatMap(({ index, device }) => (device ? [[index, device.directoryFileSystem] as const] : []));
  return new Map([...rooms.map(({ drive, device }) => [drive, device] as const), ...beside]);
}

/** `driveOf` gives null for a drive that this node does not have in service. */
export function reservesOf(
  rooms: readonly Room[],
  fileSystems: ReadonlyMap<number, number>,
  folders: OwnDrives["space"]["folders"],
  driveOf: (index: number) => Drive | null,
): HealthFacts["rooms"] {
  // Drives on one file system have one ballast between them.
  const withBallast = new Set(rooms.flatMap(({ drive }) => ((driveOf(drive)?.ballast.bytes ?? 0) > 0 ? [fileSystems.get(drive)] : [])));
  return rooms.flatMap(({ drive: index, freeBytes, reserveBytes }) => {
    const drive = driveOf(index);
    if (drive === null) return [];
    const { path, driveId, device } = drive;
    if (device === null) return { path, driveId, freeBytes, reserveBytes, hasBallast: withBallast.has(fileSystems.get(index)) };
    // Only cfs fills a device. Below its own reserve, the folder makes the drive count as full.
    const folder = folders.find((one) => one.driveId === driveId);
    return folder
      ? { path, freeBytes: folder.freeBytes, reserveBytes: reserveOf(folder.totalBytes), hasBallast: false, hasDevice: true }
      : [];
  });
}
