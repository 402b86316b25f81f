/** Whether a drive has space for a copy of the state, also under a quota, which statfs ignores. */
import { lstat, readdir, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";

import { freeBytesOf } from "../device/control-plane.ts";
import { lacksSpace } from "../device/lack-of-space.ts";

/** Opening turns the write buffers into tables. */
const openBytes = 8 << 20;

/** `isFreed` counts only files that have no other name, as in the links of a start. */
async function bytesIn(directory: string, isFreed: boolean): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(directory).catch(() => [])) {
    const info = await lstat(join(directory, name)).catch(() => null);
    if (info !== null && (!isFreed || info.nlink === 1)) bytes += info.size;
  }
  return bytes;
}

/**
 * With `source`, a copy of that directory must fit in the place of the old one. Other errors of the
 * drive count as space, because they show when it is used.
 */
export async function hasSpace(directory: string, source?: string): Promise<boolean> {
  const growthBytes = source === undefined ? 0 : (await bytesIn(source, false)) - (await bytesIn(directory, true));
  const probe = `${directory}-probe`;
  try {
    if ((await freeBytesOf(dirname(directory))) < openBytes + Math.max(0, growthBytes)) return false;
    await writeFile(probe, Buffer.alloc(openBytes), { flag: "wx", mode: 0o600 });
    return true;
  } catch (reason) {
    return !lacksSpace(reason);
  } finally {
    await rm(probe, { force: true }).catch(() => undefined); // The next probe removes it.
  }
}
