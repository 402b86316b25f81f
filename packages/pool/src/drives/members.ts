/** How drives join a pool and return to it. These functions run between two commits. */
import { statSync } from "node:fs";
import { chmod, chown, stat } from "node:fs/promises";
import { CfsError, shellWord } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { ownDirectory } from "../catalog/body.ts";
import { columnsMax, levelOfName } from "../config.ts";
import { type Configured, mustNotBeSwapped, randomId } from "../load-store.ts";
import { rollBack } from "../parity/intent-log.ts";
import { trimWrittenThrough } from "../parity/write-through.ts";
import { refusal } from "../refusal.ts";
import type { Store } from "../store.ts";
import { directoryOf, Drive } from "./drive.ts";

/** `isKnownPath`: the pool has used this path before, so unknown content there is damage. */
export function mustBeUsable({ catalog, drives }: Store, drive: Configured, isKnownPath = false): void {
  const { name, path, label } = drive;
  const directory = directoryOf(name, path);
  if (statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw refusal(
      "NOT_FOUND",
      `the directory ${directory} of the drive ${name} does not exist`,
      "mount the disk there, or make the directory",
    );
  if (directory !== path && statSync(path, { throwIfNoEntry: false })?.isFile() === false)
    throw refusal("INVALID", `${path} is not a file`, "parity is a file on a mounted disk, such as /mnt/parity/cfs.parity");
  if (label.kind === "label" && label.pool !== catalog.poolId) throw refusal("EXISTS", `another pool owns ${path}`, "use another drive");
  if (label.kind === "unknown" && !isKnownPath)
    throw refusal(
      "EXISTS",
      `${path} cannot be used as ${name}: ${label.problem}`,
      "cfs does not overwrite files of other programs; remove it, or use another path",
    );
  mustNotBeSwapped(drives, drive);
}

/**
 * Leaves a data drive to the user who has made the pool. Its paths would lead others past the mode
 * of the pool's root, and past the directories above the mount point.
 */
async function makePrivate({ logger }: Store, { path }: Drive): Promise<void> {
  const [root, own] = await Promise.all([stat(path), stat(`${path}/${ownDirectory}`)]);
  try {
    if (root.uid !== own.uid) await chown(path, own.uid, root.gid);
    if ((root.mode & 0o077) !== 0) await chmod(path, 0o700);
  } catch (reason) {
    const next = `run as root: chown ${own.uid} ${shellWord(path)}`;
    if ((reason as NodeJS.ErrnoException).code === "EPERM")
      throw refusal("ACCESS_DENIED", `the pool cannot close its drive ${path} to other users, because it has another owner`, next);
    // A disk that has become read-only may have the only copy of a file.
    logger.warn("a drive cannot be closed to other users", { path, reason: CfsError.from(reason).text });
  }
}

/** Brings a drive that has its label to the state of the last commit, and uses it from then on. */
export async function attach(store: Store, drive: Drive): Promise<void> {
  drive.lock();
  if (drive.record.role === "data") await makePrivate(store, drive);
  if (drive.record.role === "data") await rollBack(store, drive);
  await trimWrittenThrough(store, drive);
  drive.problem = null;
  drive.record.leftSeq = null;
  await store.space.measure([drive]);
  store.content.retry();
}

/** Sets aside what commits need on full drives. If that fails, their writes report it. */
export async function allocateReserves({ drives, space, config }: Store): Promise<void> {
  const batch = new FileBatch();
  for (const { intentPath } of drives.data.filter(({ isOnline }) => isOnline)) {
    batch.create(intentPath, 0o600);
    batch.reserve(intentPath, 0, space.commitBytes + (1 << 20) + 2 * config.blockBytes);
  }
  await batch.run();
  await space.allocateSpareSlots();
  await space.measure();
}

export async function join(store: Store, name: string, path: string): Promise<void> {
  const { drives, catalog, logger } = store;
  const level = levelOfName(name);
  let column = 0;
  while (drives.data.some(({ record }) => record.index === column)) column++;
  if (level === null && column === columnsMax) throw refusal("INVALID", `the pool has ${columnsMax} data drives`, "drain one first");
  const state = { leftSeq: null, mustCheckNames: false, isDraining: false, isDamaged: false, hasOwnDisk: false, formerRoot: null };
  const drive = new Drive({ name, role: level === null ? "data" : "parity", index: level ?? column, id: randomId(), ...state });
  drive.setPath(path);
  await drive.writeLabel(catalog.poolId);
  await attach(store, drive);
  drives.set([...drives.all, drive]);
  await store.space.measure([]);
  logger.info("a drive has joined the pool", { drive: name, path });
}
