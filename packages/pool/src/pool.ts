/**
 * Starts and stops a pool. A mount uses it, and so does a command while the pool is not mounted.
 */
import { closeSync, existsSync, mkdirSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { type Clock, type InodeNumber, type Logger, shellWord } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import type { Config } from "./config.ts";
import { hasOwnDisk, labelPathOf, lockLabel } from "./drives/drive.ts";
import { encodeStamp, sectorBytes } from "./drives/label.ts";
import { allocateReserves, attach, join, mustBeUsable } from "./drives/members.ts";
import { FileData } from "./files/file-data.ts";
import { redoChanges } from "./files/redo.ts";
import { isLiveraidContent } from "./jobs/liveraid.ts";
import { configuredDrives, loadStore } from "./load-store.ts";
import { Commits } from "./parity/commits.ts";
import { WriteThrough } from "./parity/write-through.ts";
import { bytePath } from "./paths.ts";
import { refusal } from "./refusal.ts";
import { scrubRecordOf } from "./scrub-age.ts";
import type { Store } from "./store.ts";

export interface Pool extends Store {
  readonly commits: Commits;
  readonly files: FileData;
  readonly writeThrough: WriteThrough;
  /** An import has changed this inode. */
  onImported: (ino: InodeNumber) => void;
}

/** More than the inodes and bodies that two commits can hold. */
const numbersInFlightMax = 1 << 18;

/** Locks all labels for as long as the result lives. */
export async function lockDrives(config: Config): Promise<DisposableStack> {
  using locks = new DisposableStack();
  for (const { name, path, label } of await configuredDrives(config))
    if (label.kind === "label") locks.adopt(lockLabel(labelPathOf(name, path)), closeSync);
  return locks.move();
}

async function recover(store: Store): Promise<void> {
  const { catalog, drives, content, logger } = store;
  const hasCrashed = catalog.header.isInUse;
  if (hasCrashed) {
    logger.warn("the pool was not stopped cleanly, and goes on from its last commit");
    catalog.nextBody += numbersInFlightMax;
    catalog.nextInode += numbersInFlightMax;
  }
  const { redo } = catalog.header;
  if (redo !== undefined && drives.all.some(({ record }) => (record.startSeq ?? 0) > redo.startSeq)) delete catalog.header.redo;
  else if (redo !== undefined) redo.startSeq = catalog.seq + 2;
  for (const { record, isOnline, problem } of drives.all) {
    record.leftSeq ??= catalog.seq;
    if (isOnline) record.startSeq = catalog.seq + 2;
    record.mustCheckNames ||= record.role === "data" && (hasCrashed || !isOnline);
    if (!isOnline) logger.error("a drive is offline", { drive: record.name, reason: problem });
  }
  for (const { path, problem } of content.files)
    if (problem !== null && catalog.seq > 0) logger.warn("a content file is not current", { path, reason: problem });
  catalog.header.isInUse = true;
  catalog.header.scrub = scrubRecordOf(store);
  // A copy that is missing now may hold the interrupted commit. It must never win after the
  // rollback.
  await content.begin()(catalog.seq + 2);
  await stamp(store);
  for (const drive of drives.online) await attach(store, drive);
}

async function stamp({ drives, catalog }: Store): Promise<void> {
  await Promise.all(
    drives.online.map(({ labelPath }) => {
      const batch = new FileBatch();
      batch.write(labelPath, sectorBytes, encodeStamp(catalog.seq));
      batch.sync(labelPath);
      return batch.run();
    }),
  );
}

/** If no disk is mounted, only this file shows that the empty mount points are not a new pool. */
async function noteDisks({ config, drives, logger }: Store): Promise<void> {
  const path = `${config.path}.disks`;
  if (existsSync(path) || !drives.data.some(({ record }) => record.hasOwnDisk)) return;
  await writeFile(path, "This pool is on disks of its own.\n").catch(() => logger.warn("a file cannot be written", { path }));
}

/** It comes before the refusal of liveraid's parity file, so that nobody deletes both. */
async function mustNotBeLiveraid({ content }: Store): Promise<void> {
  for (const { path, isUnknown } of content.files)
    if (isUnknown && (await isLiveraidContent(path)))
      throw refusal(
        "EXISTS",
        `${path} belongs to liveraid, and is the only place that has its symbolic links`,
        `keep it, name new content and parity files in the configuration, and run: cfs pool import --liveraid ${shellWord(path)}`,
      );
}

function prepareNewPool({ content, config }: Store): void {
  if (existsSync(`${config.path}.disks`) && ![...config.data].some(([name, path]) => hasOwnDisk(name, path)))
    throw refusal(
      "NO_DEVICE",
      "no disk of this pool is mounted",
      `mount them; for a new pool on the system disk, remove ${config.path}.disks`,
    );
  const unknown = content.files.find(({ isUnknown }) => isUnknown);
  if (unknown !== undefined) throw refusal("EXISTS", `${unknown.path} is not a content file of cfs`, "keep it, and use another path");
  for (const { path } of content.files) mkdirSync(dirname(path), { recursive: true });
}

/** Makes the pool if it does not exist. Drives that are new in the configuration join it. */
export async function openPool(config: Config, clock: Clock, logger: Logger, isForced: boolean): Promise<Pool> {
  // A new pool has no labels yet that could be locked.
  using start = new DisposableStack();
  start.adopt(lockLabel(bytePath(config.path)), closeSync);
  using locks = await lockDrives(config);
  const store = await loadStore(config, clock, logger);
  locks.dispose();
  try {
    for (const drive of store.drives.online) drive.lock();
    const joining = (await configuredDrives(config)).filter(({ name }) => !store.drives.all.some(({ record }) => record.name === name));
    if (store.catalog.seq === 0) await mustNotBeLiveraid(store);
    for (const drive of joining) mustBeUsable(store, drive);
    if (store.catalog.seq === 0) prepareNewPool(store);
    await recover(store);
    for (const { name, path } of joining) await join(store, name, path);
    await noteDisks(store);
    await allocateReserves(store);
    const commits = new Commits(store, isForced);
    const pool: Pool = {
      ...store,
      commits,
      files: new FileData(store, commits),
      writeThrough: new WriteThrough(store, commits),
      onImported: () => undefined,
    };
    await redoChanges(pool, isForced);
    return pool;
  } catch (reason) {
    for (const drive of store.drives.all) drive.unlock();
    throw reason;
  }
}

export async function closePool(pool: Pool): Promise<void> {
  pool.commits.stop();
  try {
    await pool.commits.commit();
    // The names on the drives are durable only after this.
    const batch = new FileBatch();
    for (const { labelPath, isOnline } of pool.drives.data) if (isOnline) batch.syncFileSystem(labelPath);
    await batch.run();
    await pool.commits.exclusive(() => pool.writeThrough.forgetRested(0));
    pool.catalog.header.isInUse = false;
    await pool.commits.commit();
    await stamp(pool);
    await pool.redo.removeFiles();
  } finally {
    for (const drive of pool.drives.all) drive.unlock();
  }
}
