/** What the kernel says of the place of a drive that enters service. */
import { stat } from "node:fs/promises";
import type { DrivePlace } from "@cfs/disks";
import { kernelClassOf } from "./kernel-class.ts";

export interface DriveSite {
  readonly driveClass: "ssd" | "hdd";
  /** The device number of the file system of its directory. Only with a raw device; else 0. */
  readonly fileSystem: number;
}

/** Never rejects. */
export async function siteOf(drive: Omit<DrivePlace, "driveId">): Promise<DriveSite> {
  const directory = drive.device ? await stat(drive.path).catch(() => null) : null;
  return { driveClass: await kernelClassOf(drive), fileSystem: directory?.dev ?? 0 };
}
