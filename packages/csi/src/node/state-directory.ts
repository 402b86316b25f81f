/**
 * The directory that `cfs csi node` and `cfs csi keeper` share. All their files lie in a folder of
 * it that only root may enter, because the mount shows the whole file system.
 */
import { chmodSync, closeSync, openSync, realpathSync } from "node:fs";
import { constants } from "node:os";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { tryLock } from "@cfs/native/files";
import { makeDirectories } from "../make-directories.ts";
import { refusal } from "../status.ts";

export interface StateDirectory {
  readonly folder: string;
  readonly mountpoint: string;
  readonly keeperSocket: string;
}

const socketPathBytesMax = 107;
const lockRetryMs = 100;

export function openStateDirectory(path: string): StateDirectory {
  if (process.geteuid?.() !== 0) throw refusal("NOT_PERMITTED", "this command needs root", "run it in a privileged container");
  let folder = `${path}/node`;
  try {
    makeDirectories(folder);
    chmodSync(folder, 0o700);
    folder = realpathSync(folder);
  } catch (cause) {
    const { errno = -5, code = "EIO" } = cause as NodeJS.ErrnoException;
    throw CfsError.fromErrno(-errno, `the directory ${folder} cannot be used (${code})`, {
      cause,
      details: { next: "name another --state-dir" },
    });
  }
  const keeperSocket = `${folder}/keeper.sock`;
  if (Buffer.byteLength(keeperSocket) > socketPathBytesMax)
    throw refusal("NAME_TOO_LONG", `the socket ${keeperSocket} has more than ${socketPathBytesMax} bytes`, "name a shorter --state-dir");
  return { folder, mountpoint: `${folder}/mnt`, keeperSocket };
}

/**
 * Waits until no other process has this role. Returns the locked descriptor, or null at `signal`.
 */
export async function takeRole(
  { folder }: StateDirectory,
  role: "node" | "keeper",
  logger: Logger,
  signal: AbortSignal,
): Promise<number | null> {
  const fd = openSync(`${folder}/${role}.lock`, "a", 0o600);
  for (let isTold = false; !signal.aborted; isTold = true) {
    const result = tryLock(fd);
    if (result === 0) return fd;
    if (result !== -constants.errno.EAGAIN) {
      closeSync(fd);
      throw CfsError.fromErrno(-result, `no file in ${folder} can be locked`, { details: { next: "name a --state-dir on a local disk" } });
    }
    if (!isTold) logger.info("waiting for the end of another process with this state directory", { role });
    await delay(lockRetryMs);
  }
  closeSync(fd);
  return null;
}
