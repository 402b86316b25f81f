/** How tests look at the cache of a mount, and make a read reach it. */
import { constants, readFile } from "node:fs/promises";
import { queryMount } from "@cfs/mount";
import type { MountStatus } from "@cfs/mount";

export async function cacheOf(mountpoint: string): Promise<NonNullable<MountStatus["cache"]>> {
  const answer = await queryMount({ mountpoint, options: "" });
  if (answer.kind === "answers" && answer.status.cache) return answer.status.cache;
  throw new Error(`${mountpoint} reports no cache: ${JSON.stringify(answer)}`);
}

export function readPastPages(path: string): Promise<Buffer> {
  return readFile(path, { flag: constants.O_RDONLY | constants.O_DIRECT });
}
