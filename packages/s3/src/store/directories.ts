/**
 * The directories between a bucket and its objects. A PUT makes them, and they go with their last
 * object, because S3 has no empty prefixes.
 *
 * Invariant: only a directory that a gateway has made goes by itself, and only while it has its
 * first owner and mode. So deleting objects never loses permissions that somebody has set.
 */
import { constants } from "node:fs";
import type { InodeNumber, Name } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import { oldSwapName, swapName } from "@cfs/vfs";
import type { Attributes, DirectoryEntry, NewNode, Vfs } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { oneInode, withAdvance } from "./quota-advance.ts";
import type { Bucket } from "./store.ts";
import { recordName } from "./stored-object.ts";
import { findEntry, hasCode, isGone, superuser, walk } from "./walk.ts";
import type { Walk } from "./walk.ts";
import { decodeStored, storedBytes, writeStored } from "./xattrs.ts";

const madeName = "made";

/** The group may write what is made in a directory that it may write. A default ACL goes first. */
export function newNodeIn(parent: Attributes, kind: "file" | "directory"): NewNode {
  return { kind, mode: kind === "file" ? 0o666 : 0o777, umask: (parent.mode & 0o020) === 0 ? 0o022 : 0o002, rdev: 0, target: null };
}

export function noSuchBucket(name: string): S3Error {
  return new S3Error("NoSuchBucket", "The specified bucket does not exist.", { fields: { BucketName: name } });
}

function parentIsObject(): S3Error {
  return new S3Error(
    "KeyConflict",
    "A part of this key before a slash is a file. Delete that object, or choose another key. A link that no listing shows must be removed on a mount.",
  );
}

/** At most `countMax` of them, without `.` and `..`. */
export async function firstEntries(
  vfs: Vfs,
  directory: InodeNumber,
  countMax: number,
  isWanted: (name: Name) => boolean = () => true,
): Promise<DirectoryEntry[]> {
  const { handle } = await vfs.openDirectory(directory, constants.O_NOATIME, superuser);
  const entries: DirectoryEntry[] = [];
  let cookie = 0;
  const take = (entry: DirectoryEntry): boolean => {
    if (entries.length === countMax) return false;
    if (entry.name !== "." && entry.name !== ".." && isWanted(entry.name)) entries.push(entry);
    cookie = entry.cookie;
    return true;
  };
  try {
    for (let before = -1; before !== cookie && entries.length < countMax;) {
      before = cookie;
      await vfs.readDirectory(handle, cookie, false, take);
    }
  } finally {
    vfs.releaseDirectory(handle);
  }
  return entries;
}

/** A walk begins at the bucket's inode, so it cannot tell that the bucket is gone. */
async function mustExist({ vfs, ino, name }: Bucket): Promise<void> {
  try {
    if ((await vfs.getAttributes(ino, false, () => true)).attributes.nlink > 0) return;
  } catch (reason) {
    if (!isGone(reason)) throw reason;
  }
  throw noSuchBucket(name);
}

/** Goes as far as there are directories. It throws if the rest of them cannot be made. */
export async function walkToMake(bucket: Bucket, names: readonly Name[]): Promise<Walk> {
  await mustExist(bucket);
  const found = await walk(bucket, names);
  if (found.isBlocked) throw parentIsObject();
  return found;
}

function permissionsOf({ uid, gid, mode }: Attributes, xattrNames: readonly string[]): string {
  return [uid, gid, mode, ...xattrNames.filter((name) => !name.startsWith("trusted.cfs.s3.")).toSorted()].join(" ");
}

/** Returns the last directory, or undefined after a race. */
export async function makeDirectories(bucket: Bucket, names: readonly Name[]): Promise<Attributes | undefined> {
  const { vfs, caller } = bucket;
  const { chain, last } = await walkToMake(bucket, names);
  let at = last;
  for (const name of names.slice(chain.length - 1)) {
    try {
      const [parent, node] = [at.ino, newNodeIn(at, "directory")];
      at = (await withAdvance(bucket, oneInode, (advance) => vfs.makeNode(parent, name, { ...node, advance }, caller))).attributes;
    } catch (reason) {
      if (!hasCode(reason, "EXISTS")) throw reason;
      const found = await findEntry(vfs, at.ino, name, caller);
      if (found?.kind !== "directory") return undefined;
      at = found;
      continue;
    }
    vfs.forget(at.ino, 1);
    await writeStored(vfs, at.ino, madeName, permissionsOf(at, await vfs.listXattr(at.ino, superuser)));
  }
  return at;
}

/** Removes a directory if it is empty and `mayGo` agrees. A folder marker keeps it. */
export async function removeIfEmpty(
  { vfs, caller }: Bucket,
  parent: InodeNumber,
  name: Name,
  mayGo: (directory: Attributes, xattrNames: readonly string[]) => boolean,
): Promise<boolean> {
  const isExpected = (current: Attributes | null, xattrNames: readonly string[]): boolean =>
    current?.kind === "directory" && !xattrNames.includes(recordName) && mayGo(current, xattrNames);
  try {
    return await vfs.swaps.swap({ parent, name, ino: null, isExpected }, caller);
  } catch (reason) {
    if (isGone(reason) || hasCode(reason, "NOT_EMPTY", "BUSY", "ACCESS_DENIED", "NOT_PERMITTED")) return false;
    throw reason;
  }
}

/** Only a crash leaves one. A retention default of release 0.2.0 may have locked it. */
async function removeSwapNames(vfs: Bucket["vfs"], parent: InodeNumber): Promise<void> {
  const isExpected = (left: Attributes | null): boolean => left?.kind === "file" && !isSealed(left);
  for (const name of [swapName, oldSwapName])
    if ((await findEntry(vfs, parent, name, superuser)) !== null) await vfs.swaps.swap({ parent, name, ino: null, isExpected }, superuser);
}

/** Removes the directories of a path that have no purpose any more, from the deepest one up. */
export async function pruneDirectories(bucket: Bucket, names: readonly Name[]): Promise<void> {
  const { vfs } = bucket;
  const { chain } = await walk(bucket, names);
  for (let depth = chain.length - 1; depth > 0; depth--) {
    const { ino } = chain[depth] as Attributes;
    try {
      const made = await storedBytes(vfs, ino, madeName);
      if (made === null) return;
      await removeSwapNames(vfs, ino);
      const isAsMade = (current: Attributes, xattrNames: readonly string[]): boolean =>
        current.ino === ino && permissionsOf(current, xattrNames) === decodeStored(made);
      if (!(await removeIfEmpty(bucket, (chain[depth - 1] as Attributes).ino, names[depth - 1] as Name, isAsMade))) return;
    } catch (reason) {
      if (!isGone(reason)) throw reason;
    }
  }
}
