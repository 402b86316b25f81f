/** People wipe a disk after a drain or a replace. This finds what they would lose with it. */
import { link } from "node:fs/promises";
import { CfsError } from "@cfs/core";
import type { Drive } from "../drives/drive.ts";
import { keptPath } from "../drives/own-files.ts";
import { shownPath } from "../paths.ts";
import type { Pool } from "../pool.ts";
import { hasOtherTime, NameCheck, statusOf } from "./check-names.ts";
import type { Job } from "./job.ts";

/** It only reports, because nothing may hold up the rescue of a failing drive. */
export async function reportLeftBehind(pool: Pool, drive: Drive, job: Job): Promise<void> {
  const { catalog, commits } = pool;
  if (!drive.isOnline || drive.record.role !== "data") return;
  const check = new NameCheck(pool, drive, job, false);
  await check.run();
  await check.dropNewBodies();
  for (const { path, isDirectory, ino } of check.foreign)
    if (!isDirectory && (await statusOf(drive, path))?.ino === ino)
      job.report(`${drive.path}/${shownPath(path)}`, drive.record.name, "it is not in the pool; copy it before you wipe the disk", false);
  for (const body of new Set([...check.touched, ...check.suspects])) {
    await commits.exclusive(async () => {
      const [status, item] = [await statusOf(drive, body.path), catalog.tree.find(body.ino)];
      if (status?.isFile() !== true || item === undefined || commits.isPending(body) || catalog.tree.changed.has(item)) return;
      if (!hasOtherTime(status, item) && Number(status.size) === body.storedBytes) return;
      const kept = keptPath(drive.path, body);
      const outcome = await link(`${drive.path}/${body.path}`, kept).then(
        () => `only ${kept} has that version`,
        (reason: unknown) => `that version cannot be kept: ${CfsError.from(reason).text}`,
      );
      job.report(catalog.tree.nameOf(body), drive.record.name, `a program changed it on the drive, and ${outcome}`, false);
    });
  }
}
