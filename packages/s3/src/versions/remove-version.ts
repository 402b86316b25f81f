/**
 * Deletes in a bucket with versions: a delete marker, or the end of one version.
 *
 * Invariant: a crash between any two steps loses no version other than the one that was to go.
 * The caller holds the key's lock.
 */
import type { Name } from "@cfs/core";
import { mayExecute, mayWrite } from "@cfs/namespace";
import type { Attributes } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { makeDirectories } from "../store/directories.ts";
import { durably } from "../store/durably.ts";
import { pathOfKey } from "../store/key-paths.ts";
import { removeObject } from "../store/remove.ts";
import type { RemoveOptions } from "../store/remove.ts";
import type { Bucket } from "../store/store.ts";
import { isSameContent } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { despiteRaces, hasCode, superuser, walk } from "../store/walk.ts";
import { cloneObject } from "./clone-object.ts";
import type { History, Kept, Version } from "./history.ts";

const stickyBit = 0o1000;

/** Root changes a history, so the rights that the file system would ask for are checked here. */
export async function mustMayChange(bucket: Bucket, key: string, file: Attributes | null): Promise<void> {
  const { uid } = bucket.caller;
  const { last } = await walk(bucket, pathOfKey(key).directories);
  await bucket.vfs.access(last.ino, mayWrite | mayExecute, bucket.caller);
  if (file !== null && (last.mode & stickyBit) !== 0 && ![0, last.uid, file.uid].includes(uid))
    throw new S3Error("AccessDenied", "The directory is sticky, and the object belongs to another user.");
}

/** Before `old` loses its key to the version `newId`. */
export async function keepReplaced(history: History, old: StoredObject, newId: string): Promise<void> {
  await mustMayChange(history.bucket, history.key, old.attributes);
  const [{ id, kept }] = (await history.readWith(old)) as [Version];
  if (kept !== null || (id === "null" && newId === "null")) return;
  history.mustHaveRoom();
  // A server that rejects the link would still apply the rename behind it.
  await durably(history.bucket.vfs, () => history.keep(id, old));
}

/** While versioning is suspended, a new version "null" takes the place of the old one. */
export async function dropOldNull(history: History): Promise<void> {
  const old = (await history.readWith(null)).findLast(({ id }) => id === "null");
  if (old !== undefined) await history.drop(old.kept as Kept);
}

export async function addDeleteMarker(history: History, id: string, options: RemoveOptions): Promise<void> {
  const { bucket, key } = history;
  const keep = async (old: StoredObject): Promise<void> => {
    await options.keep?.(old);
    await keepReplaced(history, old, id);
  };
  if (!(await removeObject(bucket, key, { ...options, keep }))) {
    await mustMayChange(bucket, key, null);
    await history.readWith(null);
    history.mustHaveRoom();
  }
  if (id === "null") await dropOldNull(history);
  await history.addMarker(id);
}

export function replacedMeanwhile(): S3Error {
  return new S3Error("OperationAborted", "The object has changed meanwhile. Send the request again.");
}

/** Gives the key to a kept version, in place of `current`. False if the key is a directory now. */
async function promote(history: History, kept: Kept, current: StoredObject | null): Promise<boolean> {
  const { bucket, key } = history;
  const { vfs } = bucket;
  const { directories, name } = pathOfKey(key);
  if ((await walk(bucket, directories)).isBlocked) return false;
  const isPromoted = await despiteRaces(async () => {
    const parent = (await makeDirectories(bucket, directories))?.ino;
    if (parent === undefined) return undefined;
    const isExpected = (found: Attributes | null): boolean =>
      found === null || current === null ? found === null : isSameContent(found, current.attributes);
    const place = async (ino: Kept["ino"]): Promise<boolean> =>
      durably(vfs, () => vfs.swaps.swap({ parent, name: name as Name, ino, isExpected }, superuser));
    try {
      if (kept.lockIno === null) return await place(kept.ino);
    } catch (reason) {
      if (!hasCode(reason, "CROSS_DEVICE")) throw reason;
    }
    await using clone = await cloneObject(bucket, kept.ino, parent);
    return await place(clone.ino);
  });
  if (!isPromoted && current !== null) throw replacedMeanwhile();
  return isPromoted;
}

/** The caller has checked its lock. If it was the latest, the next one takes its place. */
export async function removeVersion(history: History, versions: readonly Version[], version: Version): Promise<void> {
  const { id, current, kept, isLatest } = version;
  const { bucket, key } = history;
  await mustMayChange(bucket, key, current?.attributes ?? null);
  const next = versions.find((other) => other.id !== id)?.kept ?? null;
  const isPromoted = isLatest && next !== null && !next.isMarker && (await promote(history, next, current));
  if (isPromoted && next.lockIno === null) await history.drop(next);
  if (!isPromoted && current !== null) {
    const keep = (old: StoredObject): void => {
      if (!isSameContent(old.attributes, current.attributes)) throw replacedMeanwhile();
    };
    await removeObject(bucket, key, { keep });
  }
  if (kept !== null) await history.drop(kept);
}
