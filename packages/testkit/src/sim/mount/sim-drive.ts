/** The drives of a simulated server. */
import type { EngineDrive, OwnDrives } from "@cfs/drives";
import { Ballast, openPlain } from "@cfs/storage";
import type { Io } from "@cfs/storage";

export const endlessDriveBytes: number = 2 ** 40;
export const simDrivePath = "/drive";
const path = simDrivePath;
const noBallast = { bytes: 0, keep: async () => undefined, drop: async () => undefined };

export type SimDrive = Pick<Parameters<typeof OwnDrives.open>[0], "drives" | "measure">;

/** Without `sizeBytes` it reports `claimedBytes` as free, and takes writes in any case. */
export async function openSimDrive(io: Io, driveId: string, sizeBytes: number | undefined, claimedBytes: () => number): Promise<SimDrive> {
  for (const directory of [path, `${path}/segments`]) await io.makeDirectory(directory);
  for (const directory of ["/", path]) await io.syncDirectory(directory);
  const drive = { driveId, device: 0, totalBytes: sizeBytes ?? endlessDriveBytes };
  return {
    drives: [{ driveId, path, ballast: sizeBytes === undefined ? noBallast : await openBallast(io) }],
    measure: async () => [{ ...drive, freeBytes: sizeBytes === undefined ? claimedBytes() : await io.freeBytes(path) }],
  };
}

/** Makes the directories of drives that have no ballast. */
export async function plainDrives(io: Io, drives: readonly Omit<EngineDrive, "ballast">[]): Promise<EngineDrive[]> {
  for (const drive of drives) {
    for (const directory of [drive.path, `${drive.path}/segments`]) await io.makeDirectory(directory);
    for (const directory of ["/", drive.path]) await io.syncDirectory(directory);
  }
  return drives.map((drive) => ({ ...drive, ballast: noBallast }));
}

/** Adds endless drives that take only fragments. */
export async function withMoreDrives(io: Io, first: SimDrive, driveIds: readonly string[]): Promise<SimDrive> {
  const drives = await plainDrives(
    io,
    driveIds.map((driveId, at) => ({ driveId, path: `${path}${at + 2}` })),
  );
  const spaces = driveIds.map((driveId, at) => ({ driveId, device: at + 1, totalBytes: endlessDriveBytes, freeBytes: endlessDriveBytes }));
  return { drives: [...first.drives, ...drives], measure: async () => [...(await first.measure()), ...spaces] };
}

/** As `Drive.open` does it. */
async function openBallast(io: Io): Promise<EngineDrive["ballast"]> {
  await io.close(await io.open(`${path}/identity.json`, { ...openPlain, create: true }));
  const ballast = await Ballast.open(io, path);
  if ((await io.freeBytes(path)) < ballast.bytes) await ballast.drop();
  return ballast;
}
