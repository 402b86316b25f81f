/**
 * makeNode: a new file, directory, symlink or special file, with a name or (O_TMPFILE) without.
 *
 * Mode and group come from the caller, the set-group-id bit of the parent, and the parent's default
 * ACL or the umask.
 * Source: mknod(2), mkdir(2), symlink(2), open(2), acl(5) "object creation and default ACLs".
 */
import { shardKeyCount } from "@cfs/core";
import type { ErrorCode, InodeNumber } from "@cfs/core";
import { accessAclName, defaultAclName, inheritAcl } from "../access/acl.ts";
import { inheritedFlags, isImmutable } from "../access/inode-flags.ts";
import { groupExecute, isInGroupOrRoot, isPrivileged, mayAccess, mayExecute, mayWrite, setGid, sticky } from "../access/permission.ts";
import type { Caller, MakeNode, Moment, NameChange } from "../commands.ts";
import { nameCame } from "../effects.ts";
import { cacheName, isCached, markValue } from "../keep/cache-marks.ts";
import { nameError, targetBytesMax } from "../names/names.ts";
import { markNew, noteNewName } from "../origins/local-changes.ts";
import { newNameError } from "../origins/origin-keys.ts";
import { hasWriteBack, originNameError } from "../origins/origin-marks.ts";
import { originMarkOf } from "../origins/origin-state.ts";
import { done, fail } from "../outcome.ts";
import { recountXattrs } from "../quotas/charges.ts";
import { newInode, type NewInode, noNames } from "../state/new-inode.ts";
import type { Inode } from "../state/records.ts";
import type { ApplyContext, ContentState, Outcome, State } from "../state/state.ts";
import { touchContent, touchShared } from "./write.ts";

/** Far above what any program needs, and it fits the 32 bits of the FUSE protocol. */
export const linkCountMax = 0x7fff_ffff;
/** Adds an inode, born now, and counts it. */
export function addInode(state: State, node: NewInode, time: Moment, xattrNames?: readonly string[]): Inode {
  const inode = newInode(node, time, xattrNames);
  state.addInode(inode);
  const content = state.contentOf(node.ino);
  if (content !== null) {
    const usage = content.usage();
    content.setUsage(usage);
    usage.inodes += 1;
  }
  return inode;
}

/** The directory's names have changed. */
export function touchDirectory(directory: Inode, change: NameChange): void {
  if (change.isConcurrent === true) touchShared(directory, change);
  else touchContent(directory, change);
}

/**
 * Whether the server may take `ino` for a new inode: granted to the session, and in no use. A
 * client knows this of its own numbers, and its partial state could not answer. Of another shard's
 * numbers that shard judges.
 */
export function isFreshInode(state: State, ino: InodeNumber, context: ApplyContext): boolean {
  const content = state.contentOf(ino);
  if (content === null || context.areNumbersJudged === true) return true;
  if (context.clientId !== null && !isGranted(content, ino, context.clientId)) return false;
  return content.takeFresh(ino) || (state.inode(ino) === null && !content.isZombie(ino));
}

function isGranted(content: ContentState, ino: InodeNumber, clientId: NonNullable<ApplyContext["clientId"]>): boolean {
  const count = Math.floor(ino / shardKeyCount);
  return content.session(clientId)?.grants.findLast((grant) => count >= grant.begin && count < grant.end) !== undefined;
}

function isWhiteout(command: MakeNode): boolean {
  return command.kind === "character" && command.rdev === 0;
}

/** What is wrong with the node itself. */
function nodeError(command: MakeNode): ErrorCode | null {
  const { kind, target, name } = command;
  if (name === null && kind !== "file") return "INVALID";
  if (kind === "symlink") {
    if (target === null || target.includes(0)) return "INVALID";
    if (target.length === 0) return "NOT_FOUND";
    return target.length > targetBytesMax ? "NAME_TOO_LONG" : null;
  }
  if (target !== null) return "INVALID";
  const isDevice = kind === "character" || kind === "block";
  return isDevice && !isPrivileged(command.caller) && !isWhiteout(command) ? "NOT_PERMITTED" : null;
}

/** May the caller make a name in this directory? The order of the checks is Linux's. */
export function createError(state: State, parent: Inode, command: Pick<MakeNode, "name" | "caller">): ErrorCode | null {
  if (parent.kind !== "directory") return "NOT_DIRECTORY";
  if (!mayAccess(state, parent, command.caller, mayExecute)) return "ACCESS_DENIED";
  if (command.name !== null && state.dirent(parent.ino, command.name) !== null) return "EXISTS";
  if (parent.nlink === 0) return "NOT_FOUND";
  if (isImmutable(parent)) return "NOT_PERMITTED";
  return mayAccess(state, parent, command.caller, mayWrite) ? null : "ACCESS_DENIED";
}

/** Mode bits before umask and ACL. */
function requestedMode(command: MakeNode, parent: Inode): number {
  if (command.kind === "symlink") return 0o777;
  const isGroupInherited = (parent.mode & setGid) !== 0;
  if (command.kind === "directory") return (command.mode & (0o777 | sticky)) | (isGroupInherited ? setGid : 0);
  const isExecutableSetGid = (command.mode & (setGid | groupExecute)) === (setGid | groupExecute);
  const losesSetGid = isGroupInherited && isExecutableSetGid && !isInGroupOrRoot(command.caller, parent.gid);
  return losesSetGid ? command.mode & ~setGid : command.mode;
}

/** A directory with set-group-id gives its group to what is made in it. */
export function groupOfNew(parent: Pick<Inode, "mode" | "gid">, caller: Caller): number {
  return (parent.mode & setGid) === 0 ? caller.gid : parent.gid;
}

export function makeNode(state: State, command: MakeNode, context: ApplyContext): Outcome {
  const { name, kind, caller, time, ino } = command;
  const wrongName = name === null ? null : nameError(name);
  if (wrongName !== null) return fail(wrongName);
  const parent = state.inode(command.parent);
  if (parent === null) return fail("STALE_HANDLE");
  const error =
    createError(state, parent, command) ??
    originNameError(context, parent, null) ??
    nodeError(command) ??
    newNameError(state, context, parent, name, kind);
  if (error !== null) return fail(error);
  if (kind === "directory" && parent.nlink >= linkCountMax) return fail("TOO_MANY_LINKS");
  if (name === null && context.clientId === null) return fail("INVALID");
  if (!isFreshInode(state, ino, context)) return fail("INVALID");
  const hasDefault = kind !== "symlink" && parent.xattrNames.includes(defaultAclName);
  const defaultAcl = hasDefault ? state.xattr(parent.ino, defaultAclName) : null;
  const above = kind === "directory" || hasWriteBack(parent) ? originMarkOf(state, parent) : null;

  const requested = requestedMode(command, parent);
  const umask = kind === "symlink" ? 0 : command.umask;
  const { mode, access } = defaultAcl === null ? { mode: requested & ~umask, access: null } : inheritAcl(defaultAcl, requested);
  const xattrNames: string[] = [];
  if (isCached(parent)) xattrNames.push(cacheName);
  if (access !== null) xattrNames.push(accessAclName);
  if (defaultAcl !== null && kind === "directory") xattrNames.push(defaultAclName);
  const inode = addInode(
    state,
    {
      ino,
      kind,
      mode,
      flags: parent.flags & inheritedFlags,
      uid: caller.uid,
      gid: groupOfNew(parent, caller),
      nlink: name === null ? 0 : kind === "directory" ? 2 : 1,
      rdev: kind === "character" || kind === "block" ? command.rdev : 0,
      parent: kind === "directory" ? parent.ino : 0,
      target: command.target === null ? null : Uint8Array.from(command.target),
    },
    time,
    xattrNames.length === 0 ? noNames : xattrNames,
  );
  nameCame(state, inode, parent, name, { how: "made", by: command });
  if (isCached(parent)) state.setXattr(ino, cacheName, markValue);
  if (access !== null) state.setXattr(ino, accessAclName, access);
  if (defaultAcl !== null && kind === "directory") state.setXattr(ino, defaultAclName, defaultAcl);
  if (defaultAcl !== null) recountXattrs(state, inode);
  if (above !== null) markNew(state, context, parent, above, inode, name);
  if (name === null) {
    state.setOrphan(ino, context.clientId);
    return done;
  }
  noteNewName(state, context, inode, time);
  state.setDirent(parent.ino, name, { ino, kind });
  state.changeInode(parent);
  parent.entryCount += 1;
  if (kind === "directory") parent.nlink += 1;
  touchDirectory(parent, command);
  return done;
}
