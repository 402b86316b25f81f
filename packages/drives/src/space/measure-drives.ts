/** Free space of the file systems below the drives, and of their raw devices. */
import { stat, statfs } from "node:fs/promises";
import type { Logger } from "@cfs/core";
import type { AttachedDevice, DeviceFacts } from "@cfs/storage";
import { reserveOf } from "./capacity.ts";
import type { MeasuredDrive } from "./node-space.ts";

/**
 * A drive makes few files that are smaller. Without free inodes it is full, whatever df(1) says.
 */
const bytesPerInode = 4 << 20;
const fewInodes = 256;

/** Above the numbers of all file systems. */
const firstDeviceNumber = 2 ** 48;

/**
 * Journal and state need space in the folder. So the drive is full when its folder has reached its
 * own reserve, and its free space falls with that of the folder from twice as much on.
 */
export function withDevice(folder: MeasuredDrive, { number, totalBytes, freeBytes }: DeviceFacts): MeasuredDrive {
  const [[major = 0, minor = 0], reserves] = [number.split(":").map(Number), folder.freeBytes / reserveOf(folder.totalBytes)];
  const allowedBytes = reserves < 2 ? Math.floor(reserves * reserveOf(totalBytes)) : Infinity;
  const device = firstDeviceNumber + major * 2 ** 20 + minor;
  return { driveId: folder.driveId, device, totalBytes, freeBytes: Math.min(freeBytes, allowedBytes), folder };
}

export async function measureDrives(
  drives: readonly { readonly driveId: string; readonly path: string; readonly device?: AttachedDevice | null }[],
  logger?: Pick<Logger, "warn">,
): Promise<MeasuredDrive[]> {
  const spaces: MeasuredDrive[] = [];
  for (const { driveId, path, device } of drives) {
    try {
      const [{ bsize, blocks, bfree, bavail, files, ffree }, { dev }] = await Promise.all([statfs(path), stat(path)]);
      // A file system without a limit reports no inodes at all.
      const freeBytes = Math.min(bavail * bsize, files === 0 ? Infinity : ffree * bytesPerInode);
      if (2 * freeBytes < bavail * bsize && ffree < fewInodes)
        logger?.warn("a drive counts as full, because its file system has few free inodes; see: df -i", { path, freeInodes: ffree });
      // As in df(1), the blocks that are reserved for root count neither as used nor as free.
      const folder = { driveId, device: dev, totalBytes: (blocks - bfree + bavail) * bsize, freeBytes };
      const space = device ? withDevice(folder, device.facts) : folder;
      if (device && space.freeBytes < device.facts.freeBytes)
        logger?.warn("a drive counts as nearly full, because its folder has little space for journal and state", { path, freeBytes });
      spaces.push(space);
    } catch (reason) {
      // A drive that cannot be measured takes no new data; what is wrong with it is found and told
      // by those who write to it.
      if (!(reason instanceof Error)) throw reason;
    }
  }
  return spaces;
}
