/**
 * The marks of inodes that show a bucket (docs/internals/origins.md). They are extended attributes,
 * so mounts know them too.
 *
 * Invariants: a file of an origin is backed or local. The holes of a backed file are bytes of its
 * object, and never zeros, and its bytes do not change. A local file is an ordinary one.
 */
import type { ErrorCode } from "@cfs/core";
import type { Inode } from "../state/records.ts";
import type { ApplyContext } from "../state/state.ts";

/** Each inode of an origin has it. The value is an `OriginMark`. */
export const originName = "system.cfs.origin";
export const originTopName = "system.cfs.origin-top";
/** The directory may lack names that the bucket has. */
export const unlistedName = "system.cfs.unlisted";
/** Each inode of an origin with write-back has it. */
export const writableName = "system.cfs.write-back";
export const localName = "system.cfs.local";

/** A file that programs write has at most 10,000 parts, and a server holds each in its memory. */
export const writtenBytesMax: number = 2 ** 40;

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

export function hasWriteBack({ xattrNames }: Marked): boolean {
  return xattrNames.length > 0 && xattrNames.includes(writableName);
}

export function isLocal({ xattrNames }: Marked): boolean {
  return xattrNames.length > 0 && xattrNames.includes(localName);
}

export function isBacked(inode: Marked): boolean {
  return hasOrigin(inode) && !isLocal(inode);
}

/** It lies below the top of an origin. */
export function isFromBucket(inode: Marked): boolean {
  return hasOrigin(inode) && !isOriginTop(inode);
}

/** Nobody changes its attributes. Those of the top stay free, because they decide who may enter. */
export function isFixed(inode: Marked): boolean {
  return isFromBucket(inode) && !hasWriteBack(inode);
}

/** A backed file has no extent behind its end. */
export function lacksBytes(inode: Inode): boolean {
  return isBacked(inode) && inode.hasExtents && inode.allocatedBytes < inode.sizeBytes;
}

/** What programs and quotas see. For them a file has all bytes of its object. */
export function shownAllocatedBytes(inode: Marked & Pick<Inode, "allocatedBytes" | "sizeBytes">): number {
  return isBacked(inode) ? inode.sizeBytes : inode.allocatedBytes;
}

/** Without write-back only a server changes names. The top stays as a mount point does. */
export function originNameError(context: ApplyContext, parent: Marked, victim: Marked | null): ErrorCode | null {
  if (context.clientId === null) return null;
  if (hasOrigin(parent) && !hasWriteBack(parent)) return "READ_ONLY";
  return victim !== null && isOriginTop(victim) ? "BUSY" : null;
}

/**
 * For a change that reaches up to `endBytes`. Only a cut to nothing needs none of the old bytes.
 */
export function originContentError(inode: Inode, endBytes: number, isCutToNothing = false): ErrorCode | null {
  if (!isFromBucket(inode)) return null;
  if (!hasWriteBack(inode)) return "READ_ONLY";
  if (endBytes > writtenBytesMax) return "FILE_TOO_LARGE";
  return !isCutToNothing && lacksBytes(inode) ? "STALE_HANDLE" : null;
}
