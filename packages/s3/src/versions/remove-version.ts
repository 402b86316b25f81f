/**
 * Deletes in a bucket with versions: a delete marker, or the end of one version.
 *
 * Invariant: a crash between any two steps loses no version other than the one that was to go.
 * No step that can be refused follows one that destroys. The caller holds the key's lock.
 */
import { isDefect } from "@cfs/core";
import type { Name } from "@cfs/core";
import { mayExecute, mayWrite } from "@cfs/namespace";
import type { Attributes } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { makeDirectories, pruneDirectories } from "../store/directories.ts";
import { durably } from "../store/durably.ts";
import { pathOfKey } from "../store/key-paths.ts";
import { removeUnlisted } from "../store/leftovers.ts";
import { Advance } from "../store/quota-advance.ts";
import { removeObject } from "../store/remove.ts";
import type { RemoveOptions } from "../store/remove.ts";
import type { StagedFile } from "../store/staged-file.ts";
import type { Bucket } from "../store/store.ts";
import { isSameContent } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { settleDoubt } from "../store/touched-files.ts";
import { despiteRaces, findEntry, hasCode, superuser, walk } from "../store/walk.ts";
import { withKey } from "./bucket-locks.ts";
import { cloneObject } from "./clone-object.ts";
import type { History, Version } from "./history.ts";
import type { Kept } from "./kept-versions.ts";
import { protectedByLock } from "./lock-rules.ts";

const stickyBit = 0o1000;

/** Root changes a history, so the rights that the file system would ask for are checked here. */
export async function mustMayChange(bucket: Bucket, key: string, file: Attributes | null): Promise<void> {
  const { uid } = bucket.caller;
  const { last } = await walk(bucket, pathOfKey(key).directories);
  await bucket.vfs.access(last.ino, mayWrite | mayExecute, bucket.caller);
  if (file !== null && (last.mode & stickyBit) !== 0 && ![0, last.uid, file.uid].includes(uid))
    throw new S3Error("AccessDenied", "The directory is sticky, and the object belongs to another user.");
}

/** Runs a change under the lock of its key. After a refusal the history is as it was. */
export function changeHistory<T>(history: History, work: () => Promise<T>): Promise<T> {
  const { bucket, key } = history;
  return withKey(bucket, key, async () => {
    try {
      return await durably(bucket.vfs, work);
    } catch (reason) {
      // After other failures nobody knows which steps the server has made.
      if (!isDefect(reason) && ![500, 503].includes(S3Error.from(reason).status)) await history.undo();
      throw reason;
    }
  });
}

/** Before `old` loses its key. `isNewNull`: to a version with the id "null". */
export async function keepReplaced(history: History, old: StoredObject, isNewNull: boolean): Promise<void> {
  await mustMayChange(history.bucket, history.key, old.attributes);
  const { id, kept } = await history.versionOf(old);
  if (kept !== null || (id === "null" && isNewNull)) return;
  // A server that rejects the link would still apply the rename behind it.
  await durably(history.bucket.vfs, () => history.keep(id, old));
}

/**
 * While versioning is suspended, a new version "null" takes the place of the old one. This returns
 * what must go then, and throws if it cannot go.
 */
export async function oldNulls(history: History): Promise<Kept[]> {
  const nulls = await history.nulls();
  for (const { ino } of nulls)
    if (await history.isSealed(ino))
      throw new S3Error("AccessDenied", "The version null of this key is locked, and this request would replace it. Enable versioning.");
  return nulls;
}

/** All that can be refused comes before the object loses its key. Returns the id of the marker. */
export async function addDeleteMarker(history: History, newId: (number: number) => string, options: RemoveOptions): Promise<string> {
  const { bucket, key } = history;
  const id = newId(history.numberAfter(await history.newest()));
  await using owner = new AsyncDisposableStack();
  let marker: StagedFile | undefined;
  let replaced: Kept[] = [];
  const prepare = async (old: StoredObject | null): Promise<StagedFile> => {
    await mustMayChange(bucket, key, old?.attributes ?? null);
    replaced = id === "null" ? await oldNulls(history) : [];
    // Whoever has got a lock file into a full quota must get it out again.
    if (old !== null) history.takeAdvance();
    return durably(bucket.vfs, async () => {
      marker ??= owner.use(await history.reserveFile());
      if (old !== null) await keepReplaced(history, await settleDoubt(bucket, old), id === "null");
      return marker;
    });
  };
  const keep = async (old: StoredObject): Promise<void> => {
    await options.keep?.(old);
    await prepare(old);
  };
  await removeObject(bucket, key, { ...options, keep });
  const file = marker ?? (await prepare(null));
  await durably(bucket.vfs, () => history.addMarker(id, file));
  for (const kept of replaced) await history.drop(kept);
  return id;
}

export function replacedMeanwhile(): S3Error {
  return new S3Error("OperationAborted", "The object has changed meanwhile. Send the request again.");
}

/**
 * Gives the key to a kept version, in place of `current`. False if the key is a directory now.
 * `staysKept`: the key gets a clone. A delete frees space, so a full quota does not refuse this.
 */
async function promote(history: History, kept: Kept, staysKept: boolean, current: StoredObject | null): Promise<boolean> {
  const { vfs } = history.bucket;
  const { attributes } = await vfs.getAttributes(kept.ino, false);
  const bucket = { ...history.bucket, advance: new Advance(attributes, { bytes: attributes.sizeBytes, inodes: Infinity }) };
  const { directories, name } = pathOfKey(history.key);
  if ((await walk(bucket, directories)).isBlocked) return false;
  const isPromoted = await despiteRaces(async () => {
    const parent = (await makeDirectories(bucket, directories))?.ino;
    if (parent === undefined) return undefined;
    const inTheWay = await findEntry(vfs, parent, name as Name, superuser);
    if (inTheWay?.kind === "directory" && (await removeUnlisted(bucket, parent, name as Name, inTheWay)) === null) return undefined;
    const isExpected = (found: Attributes | null): boolean =>
      found === null || current === null ? found === null : isSameContent(found, current.attributes);
    const place = async (ino: Kept["ino"]): Promise<boolean> =>
      durably(vfs, () => vfs.swaps.swap({ parent, name: name as Name, ino, isExpected }, superuser));
    try {
      if (!staysKept) return await place(kept.ino);
    } catch (reason) {
      if (!hasCode(reason, "CROSS_DEVICE")) throw reason;
    }
    await using clone = await cloneObject(bucket, kept.ino, parent);
    return await place(clone.ino);
  }).catch(async (reason: unknown) => {
    await pruneDirectories(bucket, directories);
    throw reason;
  });
  if (!isPromoted && current !== null) throw replacedMeanwhile();
  return isPromoted;
}

/** The caller has checked its lock. If it was the latest, the next one takes its place. */
export async function removeVersion(history: History, version: Version): Promise<void> {
  const { current, kept, isLatest } = version;
  const { bucket, key } = history;
  await mustMayChange(bucket, key, current?.attributes ?? null);
  if (kept !== null && (await history.isSealed(kept.ino))) throw protectedByLock();
  const next = isLatest ? await history.nextAfter(version) : null;
  const staysKept = next !== null && (next.lockIno !== null || (await history.isSealed(next.ino)));
  const isPromoted = next !== null && !next.isMarker && (await promote(history, next, staysKept, current));
  if (isPromoted && !staysKept) await history.drop(next);
  if (!isPromoted && current !== null) {
    const keep = (old: StoredObject): void => {
      if (!isSameContent(old.attributes, current.attributes)) throw replacedMeanwhile();
    };
    await removeObject(bucket, key, { keep });
  }
  if (kept !== null) await history.drop(kept);
}
