/**
 * The marks of cache directories, and of the directories that have a setting. They are
 * extended attributes, so mounts know them too.
 *
 * Invariant: an inode is in a cache from its birth to its end, or never. Only the top of a cache
 * gets and loses its mark, and only while it is empty.
 */
import type { ErrorCode } from "@cfs/core";
import { hasOrigin } from "../origins/origin-marks.ts";
import type { Inode, Segment } from "../state/records.ts";

/** The top of a cache has it, and all below. A mount that fetches it reports a use of the file. */
export const cacheName = "system.cfs.cache";
/** The directory has a retention default, or is the top of a cache. */
export const topName = "system.cfs.top";
export const markValue: Uint8Array = Uint8Array.of(0x31);

export function isCached({ xattrNames }: Pick<Inode, "xattrNames">): boolean {
  return xattrNames.length > 0 && xattrNames.includes(cacheName);
}

/** It stays in its place, as a mount point does. A new one would silently lack the setting. */
export function isKeptTop({ xattrNames }: Pick<Inode, "xattrNames">): boolean {
  return xattrNames.length > 0 && xattrNames.includes(topName);
}

/** No name leads into a cache or an origin, or out of one. */
export function borderError(one: Inode, other: Inode): ErrorCode | null {
  return isCached(one) === isCached(other) && hasOrigin(one) === hasOrigin(other) ? null : "CROSS_DEVICE";
}

/** Only files of caches use the segment, so an S3 tier leaves it out. */
export function isCacheOnly({ isOfCache, isShared }: Segment): boolean {
  return isOfCache === true && !isShared;
}
