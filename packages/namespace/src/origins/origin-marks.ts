/**
 * The marks of inodes that show a bucket (docs/internals/origins.md). They are extended attributes,
 * so mounts know them too.
 *
 * Invariants: the holes of a marked file are bytes of its object, and never zeros. A file has its
 * mark from its birth to its end, so it shows one version of one object.
 */
import type { ErrorCode } from "@cfs/core";
import type { Inode } from "../state/records.ts";
import type { ApplyContext } from "../state/state.ts";

/** Each inode of an origin has it. The value is an `OriginMark`. */
export const originName = "system.cfs.origin";
export const originTopName = "system.cfs.origin-top";
/** The directory may lack names that the bucket has. */
export const unlistedName = "system.cfs.unlisted";

type Marked = Pick<Inode, "xattrNames">;

export function hasOrigin({ xattrNames }: Marked): boolean {
  return xattrNames.length > 0 && xattrNames.includes(originName);
}

export function isOriginTop({ xattrNames }: Marked): boolean {
  return xattrNames.length > 0 && xattrNames.includes(originTopName);
}

export function isUnlisted({ xattrNames }: Marked): boolean {
  return xattrNames.length > 0 && xattrNames.includes(unlistedName);
}

/** Nobody changes its attributes. Those of the top stay free, because they decide who may enter. */
export function isFromBucket(inode: Marked): boolean {
  return hasOrigin(inode) && !isOriginTop(inode);
}

/** What programs and quotas see. For them a file has all bytes of its object. */
export function shownAllocatedBytes(inode: Marked & Pick<Inode, "allocatedBytes" | "sizeBytes">): number {
  return hasOrigin(inode) ? inode.sizeBytes : inode.allocatedBytes;
}

/** Only a server changes the names of an origin, and the top stays as a mount point does. */
export function originNameError(context: ApplyContext, parent: Marked, victim: Marked | null): ErrorCode | null {
  if (context.clientId === null) return null;
  if (hasOrigin(parent)) return "READ_ONLY";
  return victim !== null && isOriginTop(victim) ? "BUSY" : null;
}
