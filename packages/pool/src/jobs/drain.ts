/**
 * Moves all files of a drive to the others, and takes it out of the pool. The drive may be missing.
 */
import { rm } from "node:fs/promises";
import { CfsError, formatBytes, inParallel } from "@cfs/core";
import type { Body } from "../catalog/body.ts";
import { changeDrive, type ConfigChange, contentPaths } from "../config.ts";
import type { Drive } from "../drives/drive.ts";
import { removeOwnFiles } from "../drives/own-files.ts";
import type { Pool } from "../pool.ts";
import { refusal } from "../refusal.ts";
import type { Job } from "./job.ts";
import { reportLeftBehind } from "./leave.ts";

export async function moveAway({ catalog: { tree }, files, drives, commits }: Pool, body: Body, job: Job): Promise<boolean> {
  await commits.whenNotFull();
  job.advance();
  const item = tree.find(body.ino);
  if (item === undefined) return true;
  try {
    await files.bodies.locked(item, async () => item.body === body && files.bodies.move(item, 0, (bytes) => job.advance(bytes)));
    job.files++;
    return true;
  } catch (reason) {
    if (!(reason instanceof CfsError) || reason.code === "INTERRUPTED") throw reason;
    job.report(tree.nameOf(body), drives.of(body).record.name, reason.text, false);
    return false;
  }
}

/** Between two commits. */
export async function saveConfig({ config, content }: Pool, change: ConfigChange): Promise<void> {
  change.save();
  Object.assign(config, { data: change.config.data, parity: change.config.parity, content: change.config.content });
  await content.setPaths(contentPaths(config));
}

async function moveAll(pool: Pool, drive: Drive, job: Job): Promise<boolean> {
  const { catalog, commits } = pool;
  const column = drive.record.index;
  let isComplete = true;
  for (;;) {
    const bodies = catalog.bodiesOn(column).sort((one, other) => other.usedBytes - one.usedBytes);
    for (const body of bodies) job.totalBytes += Math.min(body.usedBytes, body.sizeBytes);
    const move = async (body: Body): Promise<void> => void ((await moveAway(pool, body, job)) || (isComplete = false));
    const { large = [], small = [] } = Object.groupBy(bodies, ({ stripes }) => (stripes.count > 4 ? "large" : "small"));
    await inParallel(large, 1, move);
    await inParallel(small, 8, move);
    do {
      job.advance();
      commits.mustBeWritable();
      await commits.commit();
    } while (
      commits.isDeleting &&
      catalog.dead.values().some((body) => body.column === column && (drive.isOnline || body.stripes.count > 0))
    );
    const isEmpty = catalog.bodies.values().every((body) => body.column !== column || (catalog.dead.has(body) && body.stripes.count === 0));
    if (!isComplete || isEmpty) return isComplete;
  }
}

function removeDirectories({ catalog: { tree }, space, mirror }: Pool, drive: Drive): void {
  const items = [...tree.items.values()].filter(({ columns }) => columns.includes(drive.record.index));
  for (const path of items
    .map(({ links }) => tree.pathOf(links[0]))
    .sort()
    .reverse())
    drive.names.removeDirectory(drive.root, path);
  for (const item of items) {
    item.columns = item.columns.filter((column) => column !== drive.record.index);
    tree.changed.add(item);
    const other = item.columns.length === 0 ? space.chooseForDirectory(item) : undefined;
    if (other !== undefined) mirror.spread(item, other);
  }
}

async function remove(pool: Pool, drive: Drive, job: Job): Promise<void> {
  const { catalog, commits, drives, config, content } = pool;
  const { name, role, index } = drive.record;
  if (role === "data") removeDirectories(pool, drive);
  await commits.commit();
  const oldContent = contentPaths(config).filter((path) => !drives.isOnMissingDrive(path));
  await commits.exclusive(async () => {
    await saveConfig(pool, changeDrive(config, name, null));
    if (role === "parity") {
      catalog.stripes.forgetLevel(index);
      content.rewriteAll();
    } else for (const body of catalog.dead) if (body.column === index) catalog.removeBody(body);
    drives.set(drives.all.filter((other) => other !== drive));
  });
  await commits.commit();
  drive.unlock();
  if (drive.isOnline && role === "parity") await rm(drive.path, { force: true });
  else if (drive.isOnline)
    for (const path of await removeOwnFiles(drive.path)) job.report(path, name, "this version of a file stays on the disk", false);
  for (const path of oldContent) if (!contentPaths(config).includes(path)) await rm(path, { force: true });
}

function mustBeSpare({ drives, catalog, space }: Pool, drive: Drive): void {
  const { name, role, index, isDraining } = drive.record;
  const others = drives.all.filter((other) => other !== drive);
  if (!others.some(({ record }) => record.role === role))
    throw refusal("INVALID", `${name} is the only ${role} drive`, `replace it: cfs pool replace ${name} PATH`);
  if (role === "parity") {
    if (drive !== drives.parity.at(-1))
      throw refusal("INVALID", "only the last parity level can be removed", `replace it: cfs pool replace ${name} PATH`);
    const isDegraded = others.some(
      (other) => !other.isOnline || (other.record.role === "parity" && catalog.stripes.staleCount(other.record.index) > 0),
    );
    if (isDegraded || catalog.damaged.size > 0 || catalog.bodies.values().some((body) => body.isAbsent && body.ino !== 0))
      throw refusal("BUSY", `the pool is degraded and may need ${name}`, "repair it first; see: cfs pool status");
  } else if (!isDraining) {
    const neededBytes = catalog.bodiesOn(index).reduce((sum, body) => sum + body.usedBytes, 0);
    const freeBytes = drives.data.reduce((sum, other) => sum + (other === drive ? 0 : space.availableOn(other)), 0);
    if (neededBytes > freeBytes)
      throw refusal(
        "NO_SPACE",
        `${name} has ${formatBytes(neededBytes)}, and the other drives can take ${formatBytes(freeBytes)}`,
        "add a drive first: cfs pool add NAME DIR",
      );
  }
}

export async function drain(pool: Pool, drive: Drive, job: Job): Promise<void> {
  pool.commits.mustBeWritable();
  mustBeSpare(pool, drive);
  drive.record.isDraining = true;
  await reportLeftBehind(pool, drive, job);
  if (drive.record.role === "parity" || (await moveAll(pool, drive, job))) return remove(pool, drive, job);
  drive.record.isDraining = false;
  await pool.commits.commit();
}
