/** Free space of the file systems below the drives. */
import { stat, statfs } from "node:fs/promises";
import type { Logger } from "@cfs/core";
import type { MeasuredDrive } from "./node-space.ts";

/**
 * A drive makes few files that are smaller. Without free inodes it is full, whatever df(1) says.
 */
const bytesPerInode = 4 << 20;
const fewInodes = 256;

export async function measureDrives(
  drives: readonly { readonly driveId: string; readonly path: string }[],
  logger?: Pick<Logger, "warn">,
): Promise<MeasuredDrive[]> {
  const spaces: MeasuredDrive[] = [];
  for (const { driveId, path } of drives) {
    try {
      const [{ bsize, blocks, bfree, bavail, files, ffree }, { dev }] = await Promise.all([statfs(path), stat(path)]);
      // A file system without a limit reports no inodes at all.
      const freeBytes = Math.min(bavail * bsize, files === 0 ? Infinity : ffree * bytesPerInode);
      if (2 * freeBytes < bavail * bsize && ffree < fewInodes)
        logger?.warn("a drive counts as full, because its file system has few free inodes; see: df -i", { path, freeInodes: ffree });
      // As in df(1), the blocks that are reserved for root count neither as used nor as free.
      spaces.push({ driveId, device: dev, totalBytes: (blocks - bfree + bavail) * bsize, freeBytes });
    } catch (reason) {
      // A drive that cannot be measured takes no new data; what is wrong with it is found and told
      // by those who write to it.
      if (!(reason instanceof Error)) throw reason;
    }
  }
  return spaces;
}
