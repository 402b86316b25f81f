/** Adds, replaces and rebuilds drives, and completes such work after a restart. */
import { changeDrive, readConfig } from "../config.ts";
import { type Drive, hasOwnDisk, labelPathOf } from "../drives/drive.ts";
import { readLabel } from "../drives/label.ts";
import { allocateReserves, attach, join, mustBeUsable } from "../drives/members.ts";
import { randomId } from "../load-store.ts";
import type { Pool } from "../pool.ts";
import { refusal } from "../refusal.ts";
import { NameCheck } from "./check-names.ts";
import { drain, saveConfig } from "./drain.ts";
import type { Job } from "./job.ts";
import { restoreDrive, restoreParity } from "./restore.ts";

/** Does everything that the catalog shows to be due. */
export async function heal(pool: Pool, job: Job): Promise<void> {
  const { drives, commits } = pool;
  for (const drive of drives.data) {
    if (drive.isOnline && drive.record.mustCheckNames) await new NameCheck(pool, drive, job, true).run();
    if (drive.isOnline && !drive.record.isDraining) await restoreDrive(pool, drive, job);
  }
  await restoreParity(pool, job);
  for (const drive of drives.all) if (drive.record.isDraining && !commits.isReadOnly) await drain(pool, drive, job);
}

export async function add(pool: Pool, name: string, path: string, job: Job): Promise<void> {
  const { drives, commits, config } = pool;
  if (drives.all.some(({ record }) => record.name === name)) throw refusal("EXISTS", `the pool has a drive ${name}`, "choose another name");
  const change = changeDrive(config, name, path);
  mustBeUsable(pool, { name, path, label: await readLabel(labelPathOf(name, path)) });
  await commits.exclusive(async () => {
    await join(pool, name, path);
    await saveConfig(pool, change);
    await allocateReserves(pool);
  });
  await commits.commit();
  await restoreParity(pool, job);
}

/**
 * The new label has a new id, so it counts only together with the commit that says what it lacks.
 */
async function takeEmptyDrive(pool: Pool, drive: Drive, path: string, keepsParity: boolean): Promise<void> {
  const { catalog, content } = pool;
  const { record } = drive;
  const formerRoot = drive.isOnline && record.role === "data" ? drive.root : record.formerRoot;
  await drive.moveTo(path, randomId(), catalog.poolId);
  record.isDamaged = record.role === "parity" && keepsParity;
  if (record.role === "data") {
    for (const body of catalog.bodies.values()) if (body.column === record.index) catalog.setAbsent(body, true);
    delete record.leftOut;
    Object.assign(record, { formerRoot, mustCheckNames: true });
  } else if (!keepsParity) {
    catalog.stripes.forgetLevel(record.index);
    content.rewriteAll();
  }
}

function mustBeMounted({ record: { name, hasOwnDisk: hadOwnDisk }, path }: Drive): void {
  if (hadOwnDisk && !hasOwnDisk(name, path))
    throw refusal(
      "NO_DEVICE",
      `no disk is mounted for ${path}`,
      `mount the new disk; to use the system disk: cfs pool replace ${name} ${path}`,
    );
}

/** A working parity drive stops counting when it is replaced. */
function mustNotBeNeeded({ drives, catalog }: Pool, drive: Drive): void {
  if (
    drive.record.role === "parity" &&
    drive.isOnline &&
    (catalog.damaged.size > 0 || catalog.bodies.values().some((body) => body.ino !== 0 && !drives.have(body)))
  )
    throw refusal("BUSY", `the pool is degraded and needs ${drive.record.name}`, "repair the data drives first; see: cfs pool status");
}

/**
 * Brings a drive online at a new path, or at its own. The drive there is the old one or an empty
 * one.
 */
export async function connect(pool: Pool, drive: Drive, newPath: string | null): Promise<void> {
  const { name } = drive.record;
  // The operator may have edited the file since the start.
  const { data, parity } = readConfig(pool.config.path);
  const path = newPath ?? (drive.record.role === "data" ? data.get(name) : parity[drive.record.index]) ?? drive.path;
  if (path === "")
    throw refusal("NOT_FOUND", `the drive ${name} is not in the configuration`, `name its place: cfs pool replace ${name} PATH`);
  await pool.commits.exclusive(async () => {
    await pool.drives.checkLabels();
    if (drive.isOnline && path === drive.path) return;
    const change = path === drive.path ? null : changeDrive(pool.config, name, path);
    const label = await readLabel(labelPathOf(name, path));
    mustBeUsable(pool, { name, path, label }, change === null);
    mustNotBeNeeded(pool, drive);
    if (label.kind === "label" && label.id === drive.record.id && !drive.isOnline) drive.setPath(path);
    else {
      if (newPath === null && change === null) mustBeMounted(drive);
      // If only the label of a parity file is damaged, its blocks may be needed. A scrub checks
      // them.
      await takeEmptyDrive(pool, drive, path, label.kind === "unknown");
    }
    drive.record.isDraining = false;
    await attach(pool, drive);
    if (change !== null) await saveConfig(pool, change);
    await allocateReserves(pool);
  });
  await pool.commits.commit();
}
