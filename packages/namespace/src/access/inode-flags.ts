/**
 * Inode flags (ioctl_iflags(2), chattr(1)): a file or directory that nobody changes, or that only
 * grows, and hints for backups and access times.
 *
 * Here: what immutable and append-only forbid for names and extended attributes, and the change of
 * the flags themselves. Content and attributes are judged where files are opened (vfs). Both flags
 * bind everybody, also root, and those whom a kernel has judged: a kernel does not know the flags.
 * Source: may_create(), may_delete() and vfs_link() in fs/namei.c, xattr_permission() in
 * fs/xattr.c, ext4_ioctl_setflags().
 */
import type { ErrorCode } from "@cfs/core";
import type { SetFlags } from "../commands.ts";
import { fileChanged } from "../effects.ts";
import { isRetained } from "../keep/retention.ts";
import { hasOrigin } from "../origins/origin-marks.ts";
import { done, fail } from "../outcome.ts";
import { inodeFlag } from "../state/records.ts";
import type { Inode } from "../state/records.ts";
import type { Outcome, State } from "../state/state.ts";
import { isOwnerOrPrivileged, isPrivileged } from "./permission.ts";

const sealing: number = inodeFlag.immutable | inodeFlag.appendOnly;
/** What is made in a directory takes these from it. */
export const inheritedFlags: number = inodeFlag.noDump | inodeFlag.noAtime;

export function isImmutable({ flags }: Pick<Inode, "flags">): boolean {
  return (flags & inodeFlag.immutable) !== 0;
}

export function isAppendOnly({ flags }: Pick<Inode, "flags">): boolean {
  return (flags & inodeFlag.appendOnly) !== 0;
}

/** Its names, owner, mode and extended attributes stay as they are. */
export function isSealed({ flags }: Pick<Inode, "flags">): boolean {
  return (flags & sealing) !== 0;
}

function flagsError(inode: Inode, { flags, caller }: SetFlags): ErrorCode | null {
  if (inode.kind !== "file" && inode.kind !== "directory") return "NOT_SUPPORTED";
  if (hasOrigin(inode)) return "READ_ONLY";
  if (!isOwnerOrPrivileged(inode, caller)) return "NOT_PERMITTED";
  if (isRetained(inode)) return "NOT_PERMITTED";
  const changed = inode.flags ^ flags;
  if ((changed & sealing) !== 0 && !isPrivileged(caller)) return "NOT_PERMITTED";
  // An immutable file first ceases to be one.
  return isImmutable(inode) && isImmutable({ flags }) && changed !== 0 ? "NOT_PERMITTED" : null;
}

export function setFlags(state: State, command: SetFlags): Outcome {
  const inode = state.inode(command.ino);
  if (inode === null) return fail("STALE_HANDLE");
  const error = flagsError(inode, command);
  if (error !== null) return fail(error);
  fileChanged(state, "attributes", command, inode);
  state.changeInode(inode);
  inode.flags = command.flags;
  inode.ctimeSec = command.time.sec;
  inode.ctimeNsec = command.time.nsec;
  return done;
}
