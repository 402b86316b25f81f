/**
 * From names to keys, in an origin with write-back. All its inodes lie in one shard.
 *
 * Invariant: the objects of a directory lie below the prefix in its mark. After a rename that
 * prefix is the old one, until the directory has followed (write-back-steps.ts).
 */
import { bucketFolder, isDraftName, isOldDraftName } from "@cfs/core";
import type { ErrorCode, Name } from "@cfs/core";
import { nameError } from "../names/names.ts";
import type { FileKind, Inode } from "../state/records.ts";
import type { ApplyContext, ContentState, State } from "../state/state.ts";
import { hasWriteBack, isLocal, isOriginTop, isUnlisted } from "./origin-marks.ts";
import { originMarkOf } from "./origin-state.ts";

/** Of S3. */
export const keyBytesMax = 1024;
/** In the top. Only root can enter it, because the place of a file may have kept readers out. */
export const conflictsName = ".cfs-conflicts" as Name;
/** The key that a file in that folder has lost. */
export const lostKeyName = "trusted.cfs.key";

type Records = Pick<State, "inode" | "xattr">;

/** Decoding replaces each wrong byte. */
function isUtf8(bytes: string): boolean {
  return !/[\x80-\xff]/.test(bytes) || Buffer.from(Buffer.from(bytes, "latin1").toString()).toString("latin1") === bytes;
}

/** Mounts give `.snapshots` their own meaning, and servers hide and delete drafts. */
export function isUsableName(name: string): name is Name {
  const isTaken = name === ".snapshots" || isDraftName(name) || isOldDraftName(name);
  return !isTaken && nameError(name as Name) === null && isUtf8(name);
}

/** Work of cfs stays out of the bucket, with all below it. */
export function isExported(key: string): boolean {
  return !key.includes(".cfs-") || !key.split("/").some((name) => name === bucketFolder || name === conflictsName || isDraftName(name));
}

/** What a program cannot put into the directory, because no object could stand for it. */
export function newNameError(state: Records, context: ApplyContext, parent: Inode, name: Name | null, kind: FileKind): ErrorCode | null {
  if (context.clientId === null || !hasWriteBack(parent)) return null;
  if (kind !== "file" && kind !== "directory") return "NOT_PERMITTED";
  if (name === null) return null;
  if (name === conflictsName || !(isUsableName(name) || isDraftName(name))) return "INVALID";
  const keyBytes = (originMarkOf(state, parent)?.key.length ?? 0) + name.length + Number(kind === "directory");
  return keyBytes > keyBytesMax ? "NAME_TOO_LONG" : null;
}

/** No name leads from one origin into another. */
export function otherOriginError(state: Records, one: Inode, directory: Inode): ErrorCode | null {
  if (one.ino === directory.ino || !hasWriteBack(directory)) return null;
  return originMarkOf(state, one)?.id === originMarkOf(state, directory)?.id ? null : "CROSS_DEVICE";
}

/** By the prefix of its directory, which may be an old one. Null without a name. */
export function keyOf(state: Records, { home, kind }: Inode): string | null {
  const parent = home === undefined ? null : state.inode(home.parent);
  const mark = parent && originMarkOf(state, parent);
  return home === undefined || mark === null ? null : mark.key + home.name + (kind === "directory" ? "/" : "");
}

/** The directory and all above it have the prefixes that their names give. */
export function hasFollowed(state: Records, directory: Inode | null): boolean {
  for (let at = directory; at !== null; at = at.home === undefined ? null : state.inode(at.home.parent)) {
    if (isOriginTop(at)) return true;
    if (keyOf(state, at) !== originMarkOf(state, at)?.key) return false;
  }
  return false;
}

/** The key that the inode has in the end. Null while a directory above it has not followed. */
export function finalKeyOf(state: Records, inode: Inode): string | null {
  return inode.home !== undefined && hasFollowed(state, state.inode(inode.home.parent)) ? keyOf(state, inode) : null;
}

/** Only an unlisted directory has an old prefix for itself. Another one may have taken it since. */
export function mayImport(state: Records & Pick<ContentState, "origins">, directory: Inode): boolean {
  const mark = originMarkOf(state, directory);
  if (mark === null || !hasWriteBack(directory) || isUnlisted(directory)) return mark !== null;
  return isExported(mark.key) && hasFollowed(state, directory) && !state.origins.unsent.isHeld(mark.id, mark.key);
}

/** cfs knows more of this name than the bucket does, so a listing must leave it alone. */
export function isOwnName(state: Records & Pick<State, "dirent"> & Pick<ContentState, "origins">, directory: Inode, name: Name): boolean {
  const mark = hasWriteBack(directory) ? originMarkOf(state, directory) : null;
  if (mark === null) return false;
  const [{ unsent }, key, dirent] = [state.origins, mark.key + name, state.dirent(directory.ino, name)];
  if (!isExported(name) || unsent.key(mark.id, key) !== null || unsent.key(mark.id, `${key}/`) !== null) return true;
  return dirent !== null && (unsent.inode(mark.id, dirent.ino) !== null || isLocal(state.inode(dirent.ino) ?? { xattrNames: [] }));
}
