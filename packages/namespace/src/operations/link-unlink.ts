/**
 * link and unlink (also rmdir): names that come to and go from existing inodes.
 *
 * Source: link(2), unlink(2), rmdir(2); the order of the checks is Linux's, so that the first errno
 * is the same.
 */
import { discardsInode } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { isAppendOnly, isImmutable, isSealed } from "../access/inode-flags.ts";
import { isStickyRefusal, mayAccess, mayExecute, mayWrite } from "../access/permission.ts";
import type { ClientCommand, Link, Unlink } from "../commands.ts";
import { nameCame } from "../effects.ts";
import { borderError, isKeptTop } from "../keep/cache-marks.ts";
import { confirmLinks, witnessLinks } from "../names/link-witness.ts";
import { nameError } from "../names/names.ts";
import { noteLostName, noteNewName } from "../origins/local-changes.ts";
import { newNameError, otherOriginError } from "../origins/origin-keys.ts";
import { hasWriteBack, isUnlisted, originNameError } from "../origins/origin-marks.ts";
import { done, fail } from "../outcome.ts";
import { loseEntry, loseSubdirectory } from "../state/counters.ts";
import type { Inode } from "../state/records.ts";
import type { ApplyContext, Outcome, State } from "../state/state.ts";
import { createError, linkCountMax, touchDirectory } from "./make-node.ts";
import { dropLink } from "./remove-node.ts";

/** May the caller take `victim` out of this directory? Kinds are not judged here. */
export function removeError(state: State, parent: Inode, victim: Inode, caller: Unlink["caller"]): ErrorCode | null {
  if (isImmutable(parent)) return "NOT_PERMITTED";
  if (!mayAccess(state, parent, caller, mayWrite | mayExecute)) return "ACCESS_DENIED";
  if (isAppendOnly(parent) || isSealed(victim) || isStickyRefusal(parent, victim, caller)) return "NOT_PERMITTED";
  return isKeptTop(victim) || victim.ino === discardsInode ? "BUSY" : null;
}

export function link(state: State, command: Link, context: ApplyContext): Outcome {
  const wrongName = nameError(command.name);
  if (wrongName !== null) return fail(wrongName);
  const inode = state.inode(command.ino);
  const parent = state.inode(command.parent);
  if (inode === null || parent === null) return fail("STALE_HANDLE");
  const error =
    createError(state, parent, command) ??
    originNameError(context, parent, null) ??
    borderError(inode, parent) ??
    otherOriginError(state, inode, parent) ??
    newNameError(state, context, parent, command.name, inode.kind);
  if (error !== null) return fail(error);
  const isDirectory = inode.kind === "directory";
  // One file is one key.
  if (hasWriteBack(parent) && (inode.nlink > 0 || isDirectory)) return fail("NOT_PERMITTED");
  // A removed directory is empty, so it closes no loop.
  if ((isDirectory && (command.restores === undefined || inode.nlink > 0)) || isSealed(inode)) return fail("NOT_PERMITTED");
  if ((isDirectory ? parent : inode).nlink >= linkCountMax) return fail("TOO_MANY_LINKS");

  confirmLinks(state, inode, null);
  state.setDirent(parent.ino, command.name, { ino: inode.ino, kind: inode.kind });
  state.changeInode(parent);
  parent.entryCount += 1;
  touchDirectory(parent, command);
  if (inode.nlink === 0) state.setOrphan(inode.ino, null);
  state.changeInode(inode);
  inode.nlink += 1;
  witnessLinks(state, inode);
  if (isDirectory) revive(inode, parent);
  nameCame(state, inode, parent, command.name, { how: "linked", by: command });
  noteNewName(state, context, inode, command.time);
  inode.ctimeSec = command.time.sec;
  inode.ctimeNsec = command.time.nsec;
  return done;
}

/** A kernel that still knows the directory keeps it dead, unless it has another generation. */
function revive(directory: Inode, parent: Inode): void {
  directory.nlink = 2;
  directory.parent = parent.ino;
  directory.generation += 1;
  parent.nlink += 1;
}

/** Only a server knows whether an unlisted directory is empty. */
export function mayHaveEntries(directory: Inode, context: ApplyContext): boolean {
  return directory.entryCount > 0 || (context.clientId !== null && isUnlisted(directory));
}

function kindError(victim: Inode, directory: boolean, context: ApplyContext): ErrorCode | null {
  if (!directory) return victim.kind === "directory" ? "IS_DIRECTORY" : null;
  if (victim.kind !== "directory") return "NOT_DIRECTORY";
  return mayHaveEntries(victim, context) ? "NOT_EMPTY" : null;
}

export function unlink(state: State, command: Unlink, context: ApplyContext): Outcome {
  const wrongName = nameError(command.name);
  if (wrongName !== null) return fail(wrongName);
  const parent = state.inode(command.parent);
  if (parent === null) return fail("STALE_HANDLE");
  if (parent.kind !== "directory") return fail("NOT_DIRECTORY");
  if (!mayAccess(state, parent, command.caller, mayExecute)) return fail("ACCESS_DENIED");
  const dirent = state.dirent(parent.ino, command.name);
  if (dirent === null) return fail("NOT_FOUND");
  const victim = state.inode(dirent.ino);
  if (victim === null) return fail("CORRUPT");
  const error =
    originNameError(context, parent, victim) ??
    removeError(state, parent, victim, command.caller) ??
    kindError(victim, command.directory, context);
  if (error !== null) return fail(error);

  noteLostName(state, context, parent, victim, command.time, false);
  state.setDirent(parent.ino, command.name, null);
  state.changeInode(parent);
  loseEntry(state.content, parent);
  if (victim.kind === "directory") loseSubdirectory(state.content, parent);
  touchDirectory(parent, command);
  const removal = { directory: parent, name: command.name, by: command };
  // Without a session that could hold it open, a file goes with its last name.
  dropLink(state, victim, removal, command.reaps === victim.ino ? { ...context, clientId: null } : context);
  return done;
}

export function withoutReap(command: ClientCommand): ClientCommand {
  if (!("reaps" in command)) return command;
  const { reaps: _reaps, ...plain } = command;
  return plain;
}
