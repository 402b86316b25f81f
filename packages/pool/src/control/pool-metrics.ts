/**
 * The metrics of a mounted pool. They come from memory: the status would wake sleeping disks, and
 * go through all files while programs wait.
 */
import { systemRandom } from "@cfs/core";
import type { Address } from "@cfs/core";
import { addWorkMetrics, FrontEndMetrics, PrivateNames } from "@cfs/metrics";
import type { Drive } from "../drives/drive.ts";
import type { Jobs } from "../jobs/jobs.ts";
import type { Pool } from "../pool.ts";
import { scrubAgeOf } from "../scrub-age.ts";

export async function servePoolMetrics(
  pool: Pool,
  jobs: Pick<Jobs, "waits">,
  mountpoint: string,
  address: Address,
): Promise<FrontEndMetrics> {
  const { catalog, commits, drives, logger, redo } = pool;
  const shownName = await new PrivateNames(systemRandom()).shownPath(mountpoint);
  const metrics = await FrontEndMetrics.listen({ kind: "pool", name: shownName }, address, logger);
  const { set } = metrics;
  const byDrive = (name: string, help: string, read: (drive: Drive) => number): void =>
    set.gauge(name, help, () => drives.all.map((drive) => [{ drive: drive.record.name, role: drive.record.role }, read(drive)]));
  byDrive("cfs_pool_drive_up", "1 if the drive is there", ({ isOnline }) => Number(isOnline));
  byDrive("cfs_pool_drive_size_bytes", "Size of the drive's file system", ({ totalBytes }) => totalBytes);
  byDrive("cfs_pool_drive_free_bytes", "Free space of the drive's file system", ({ freeBytes }) => freeBytes);
  set.gauge("cfs_pool_writable", "1 if the pool accepts changes", () => Number(!commits.isReadOnly && redo.obstacle === null));
  set.gauge("cfs_pool_damaged_files", "Files that are damaged on their drives", () => catalog.damaged.size);
  set.gauge("cfs_pool_lag_bytes", "Changes that only the memory has", () => commits.lag.bytes);
  set.gauge("cfs_pool_lag_seconds", "The age of the oldest such change", () => commits.lag.ms / 1000);
  set.gauge("cfs_pool_scrub_timestamp_seconds", "When the last scrub ended", () => catalog.header.scrubbedSec);
  set.gauge("cfs_pool_scrub_age_seconds", "Age of the oldest data that was not checked", () => scrubAgeOf(pool).ageMs / 1000);
  set.gauge("cfs_pool_scrub_period_seconds", "The period of the automatic scrub; 0 if it is off", () => pool.config.scrubPeriodMs / 1000);
  addWorkMetrics(set, () => jobs.waits);
  return metrics;
}
