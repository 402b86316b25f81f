/**
 * The file that marks a new drive while `cfs upgrade` fills it. Its first line is the id of the old
 * file system. A further line says that a comparison has failed.
 *
 * Invariant: only the upgrade starts a server on marked drives. So nobody takes a part of the files
 * for all of them, and an upgrade that resumes cannot overwrite anybody's work.
 */
import { existsSync } from "node:fs";
import { appendFile, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { CfsError, syncPath } from "@cfs/core";

/** A new drive may contain this name (storage/src/device/drive.ts). */
export const markName = "upgrade-unfinished";
/** Set for the server that the upgrade starts on the new drives. */
export const upgradeVariable = "CFS_INSIDE_UPGRADE";

export interface Mark {
  readonly oldId: string;
  readonly hasDiffered: boolean;
}

export function mustBeFinished(drives: readonly string[]): void {
  const marked = drives.find((drive) => existsSync(join(drive, markName)));
  if (marked === undefined || process.env[upgradeVariable] !== undefined) return;
  throw new CfsError("BUSY", `${marked} belongs to an upgrade that has not finished, so files can be missing`, {
    details: { next: "give the same `cfs upgrade` command again; it resumes" },
  });
}

/** Null where there is none, or a kill has left it empty. */
export async function readMark(drive: string): Promise<Mark | null> {
  const path = join(drive, markName);
  const [oldId = "", second = ""] = existsSync(path) ? (await readFile(path, "utf8")).split("\n") : [];
  return oldId === "" ? null : { oldId, hasDiffered: second !== "" };
}

export async function addMark(drive: string, oldId: string): Promise<void> {
  if ((await readMark(drive)) !== null) return;
  await writeFile(join(drive, markName), `${oldId}\n`, { flush: true });
  await syncPath(drive);
}

export function markAsDiffering(drive: string): Promise<void> {
  return appendFile(join(drive, markName), "differs\n", { flush: true });
}

export async function removeMark(drive: string): Promise<void> {
  await rm(join(drive, markName));
  await syncPath(drive);
}
