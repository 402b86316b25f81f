/**
 * Whether directories can be drives: none inside a cfs mount, and what a new file system needs,
 * looked at before a byte is written to any of them.
 *
 * Invariant: what is refused here is as it was before.
 */
import { access, constants, realpath, stat, statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { replaceCommand } from "@cfs/api/disk-texts";
import { CfsError, mustBeOutsideCfs, shellWord, unless } from "@cfs/core";
import { checkNew, Drive, readIdentity } from "@cfs/storage";
import type { DeviceWish, DriveIdentity, DriveOwner, DriveParts } from "@cfs/storage";

/** Room for a container, a journal file and the state, twice over. */
export const driveBytesMin: number = 128 << 20;

/**
 * `paths` exist and hold no identity. Throws INVALID for one directory under two names, READ_ONLY,
 * ACCESS_DENIED, NO_SPACE for one that is too small.
 */
export async function mustBeFit(paths: readonly string[]): Promise<void> {
  const pathByInode = new Map<string, string>();
  for (const path of paths) {
    const { dev, ino } = await stat(path);
    const other = pathByInode.get(`${dev}:${ino}`);
    if (other !== undefined) throw new CfsError("INVALID", `${path} is the same directory as ${other}; give each drive once with --data`);
    pathByInode.set(`${dev}:${ino}`, path);
    await mustBeWritable(path);
    const { bsize, blocks } = await statfs(path);
    if (bsize * blocks >= driveBytesMin) continue;
    const [has, needs] = [bsize * blocks, driveBytesMin].map((bytes) => Math.floor(bytes / (1 << 20)));
    throw new CfsError("NO_SPACE", `${path} is on a file system of ${has} MiB; a drive needs at least ${needs} MiB`);
  }
}

const stickyBit = 0o1000;

/**
 * In a cluster no other user may be able to replace a drive or its files. A missing drive is no
 * risk.
 */
export async function mustBePrivate(paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    for (let at = await realpath(path).catch(() => "/"); at !== "/"; at = dirname(at)) {
      const { mode } = await stat(at).catch(() => ({ mode: 0 }));
      if ((mode & (constants.S_IWOTH | stickyBit)) !== constants.S_IWOTH) continue;
      throw new CfsError("NOT_PERMITTED", `every user may change ${at}, and so the drive ${path}`, {
        details: { next: `run: chmod o-w ${shellWord(at)}` },
      });
    }
  }
}

async function mustBeWritable(path: string): Promise<void> {
  try {
    await access(path, constants.W_OK | constants.X_OK);
  } catch (reason) {
    const isReadOnly = (reason as NodeJS.ErrnoException).code === "EROFS";
    if (isReadOnly) throw new CfsError("READ_ONLY", `${path} is on a read-only file system; mount it for writing`, { cause: reason });
    throw new CfsError("ACCESS_DENIED", `${path} is not writable for this user`, { cause: reason });
  }
}

/** A drive keeps its kind and its device for good. */
export function notItsDevice(path: string, { device }: DriveIdentity): CfsError {
  const next = "name an empty directory for the device; to move the data there: cfs admin drive replace DRIVE DIR --device DEVICE";
  const has = device === undefined ? "without a device" : `with the device that was at ${device.path}`;
  return new CfsError("EXISTS", `${path} is a drive already, ${has}`, { details: { next } });
}

/**
 * A drive of this node that comes back, or a new one in an empty directory; drives that were
 * removed stay out.
 */
export async function openOrFormat(
  parts: DriveParts,
  path: string,
  owner: DriveOwner,
  removedIds: readonly string[],
  wish?: DeviceWish,
): Promise<Drive> {
  mustBeOutsideCfs([path]);
  const identity = await unless(["NOT_FOUND", "NOT_DIRECTORY"], () => readIdentity(parts.io, path));
  if (identity === null) {
    await checkNew(parts.io, path);
    await mustBeFit([path]);
    return Drive.format(parts, path, owner, wish);
  }
  if (removedIds.includes(identity.driveId)) {
    throw new CfsError("EXISTS", `${path} is drive ${identity.driveId}, which was removed from this server`, {
      details: { next: "empty the directory to use it as a new drive" },
    });
  }
  if (wish !== undefined && wish.path !== identity.device?.path) throw notItsDevice(path, identity);
  return Drive.open(parts, path, owner).catch((cause: unknown) => {
    const { code, text, details } = CfsError.from(cause);
    if (code !== "NO_DEVICE" || identity.device === undefined || "next" in details) throw cause;
    // A new disk can have the name of the old one.
    if (wish !== undefined) throw notItsDevice(path, identity);
    const next = `attach its device; if that is lost: ${replaceCommand(identity)}`;
    throw new CfsError(code, text, { cause, details: { next } });
  });
}
