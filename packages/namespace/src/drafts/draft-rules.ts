/**
 * Which entries are work of cfs, and no files of users (docs/adr/0068-drafts.md).
 *
 * Only names and owners decide. A server knows the name of a directory from its home.
 */
import { bucketFolder, gatewayFolders, isDraftName, isOldDraftName, rootInode, siteFolders } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Rename } from "../commands.ts";
import { rulesWithDrafts } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState } from "../state/state.ts";

const renameExchange = 2;
const stashPattern = /^\.cfs-restore-\d+$/;
const stateOfRoot: readonly string[] = [siteFolders.state, siteFolders.conflicts, gatewayFolders.nfsGateways];
/** Beside these lie the versions of objects, which are data of users. */
const stateOfBucket: readonly string[] = ["uploads", "keys", "locks"];

export function knowsDrafts(content: Pick<ContentState, "superblock"> | null): boolean {
  return (content?.superblock()?.rulesVersion ?? 1) >= rulesWithDrafts;
}

/**
 * Mounts and servers refuse such a rename before it reaches a log. So the refusal needs no version
 * of the rules, and holds for mounts of earlier releases too.
 */
export function makesDraftOfFile({ name, newName, flags }: Pick<Rename, "name" | "newName" | "flags">): boolean {
  const isToDraft = isDraftName(newName);
  return isToDraft !== isDraftName(name) && (isToDraft || (flags & renameExchange) !== 0);
}

function isBucketFolder({ home, uid }: Pick<Inode, "uid" | "home">): boolean {
  return home?.name === bucketFolder && uid === 0;
}

/** The entry is a draft, or state that a service of cfs keeps changing. So is all below it. */
export function isOwnWork(directory: Pick<Inode, "ino" | "uid" | "home">, name: Name): boolean {
  if (isDraftName(name)) return true;
  if (directory.ino === rootInode) return stateOfRoot.includes(name);
  return isBucketFolder(directory) && stateOfBucket.includes(name);
}

/** A stash is no draft: a restore parks files of users in it, which must find their way back. */
export function stashName(number: number): Name {
  return `.cfs-restore-${number}` as Name;
}

export function isStash({ kind, uid, mode }: Inode, name: Name): boolean {
  return kind === "directory" && uid === 0 && (mode & 0o077) === 0 && stashPattern.test(name);
}

/** A record about the versions of an object: `name` lies below the entry `top` of the directory. */
export function isVersionRecord(directory: Pick<Inode, "uid" | "home">, top: Name, name: Name): boolean {
  return top === "versions" && isBucketFolder(directory) && /\.(?:marker|lock)$/.test(name);
}

/** A retention default may have passed over what had this name, and looks again when it goes. */
export function isTemporaryName(name: Name): boolean {
  return name.startsWith(".cfs-") && (isDraftName(name) || isOldDraftName(name) || stashPattern.test(name));
}

/**
 * A user can move a real file into a draft directory. The trash gives it up only if the owner of
 * that directory could purge it anyway.
 */
export function goesWithWork(inode: Pick<Inode, "uid">, workOwnerUid: number): boolean {
  return workOwnerUid === 0 || workOwnerUid === inode.uid;
}
