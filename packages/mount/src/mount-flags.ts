/**
 * The flags of mount(8) that a mount of cfs keeps by itself.
 *
 * A kernel leaves the access times of a FUSE mount to its server, and syncs only what it writes
 * itself: the bytes of files. So the session has to know how it was mounted.
 */
import type { Awaited } from "@cfs/fuse";
import { fuseMountFlags } from "@cfs/native";
import type { FuseMountFlag } from "@cfs/native";
import type { CachedVfsOptions } from "@cfs/vfs";

export const mountFlags: readonly FuseMountFlag[] = fuseMountFlags;
export type MountFlag = FuseMountFlag;

/** Those that cannot change while it is mounted. */
const ownFlags: ReadonlySet<MountFlag> = new Set(
  fuseMountFlags.filter((flag) => flag !== "noexec" && flag !== "nosymfollow" && flag !== "relatime"),
);

export function isOwnFlag(flag: MountFlag): boolean {
  return ownFlags.has(flag);
}

export function atimeSettings(flags: readonly MountFlag[]): Pick<CachedVfsOptions, "atime" | "hasDirectoryAtime" | "hasLazyAtimes"> {
  return {
    atime: flags.includes("noatime") ? "noatime" : flags.includes("strictatime") ? "strict" : "relatime",
    hasDirectoryAtime: !flags.includes("nodiratime"),
    hasLazyAtimes: flags.includes("lazytime"),
  };
}

/** The kernel syncs the bytes of a file itself after each write(2). */
export function awaitedChanges(flags: readonly MountFlag[]): Awaited {
  return flags.includes("sync") ? "all" : flags.includes("dirsync") ? "names" : "none";
}
