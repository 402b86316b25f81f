/** Free space of the file systems below the drives. */
import { stat, statfs } from "node:fs/promises";
import type { MeasuredDrive } from "./node-space.ts";

export async function measureDrives(drives: readonly { readonly driveId: string; readonly path: string }[]): Promise<MeasuredDrive[]> {
  const spaces: MeasuredDrive[] = [];
  for (const { driveId, path } of drives) {
    try {
      const [{ bsize, blocks, bfree, bavail }, { dev }] = await Promise.all([statfs(path), stat(path)]);
      // As in df(1), the blocks that are reserved for root count neither as used nor as free.
      spaces.push({ driveId, device: dev, totalBytes: (blocks - bfree + bavail) * bsize, freeBytes: bavail * bsize });
    } catch (reason) {
      // A drive that cannot be measured takes no new data; what is wrong with it is found and told
      // by those who write to it.
      if (!(reason instanceof Error)) throw reason;
    }
  }
  return spaces;
}
