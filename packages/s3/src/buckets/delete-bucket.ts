/**
 * DeleteBucket. A bucket is empty if it holds only directories and unfinished uploads.
 *
 * Invariant: it never removes an object or a version, also not one that arrives meanwhile. Outside
 * of `.cfs-s3`, and in its `versions`, it removes only empty directories.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { mayWrite } from "@cfs/namespace";
import { swapName } from "@cfs/vfs";
import type { DirectoryEntry } from "@cfs/vfs";
import type { S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { firstEntries, noSuchBucket, removeIfEmpty } from "../store/directories.ts";
import { durably } from "../store/durably.ts";
import { findHidden, hiddenName } from "../store/hidden.ts";
import { mustOwn } from "../store/store.ts";
import type { Bucket, Store } from "../store/store.ts";
import { hasCode, isGone, superuser } from "../store/walk.ts";
import { storedBytes } from "../store/xattrs.ts";

interface Leftover {
  readonly parent: InodeNumber;
  readonly entry: DirectoryEntry;
}

const leftoversMax = 100_000;
const pageEntries = 1000;

function notEmpty({ name }: Bucket): S3Error {
  const next = "Delete its objects and versions first. Links and other files that are no objects must be removed on a mount.";
  return new S3Error("BucketNotEmpty", `The bucket is not empty. ${next}`, { fields: { BucketName: name } });
}

/**
 * What must go below a directory, the deepest first. It throws at the first thing that must stay.
 */
async function leftoversIn(bucket: Bucket, top: InodeNumber, hidden: InodeNumber | null): Promise<Leftover[]> {
  const found: Leftover[] = [];
  const directories = [top];
  for (const parent of directories) {
    const mayGo = ({ kind, name }: DirectoryEntry): boolean => kind === "directory" || name === swapName;
    // The first page spares a full bucket the long listing.
    let entries = await firstEntries(bucket.vfs, parent, pageEntries);
    if (entries.length === pageEntries && entries.every(mayGo)) entries = await firstEntries(bucket.vfs, parent, leftoversMax + 1);
    for (const entry of entries) {
      if (entry.ino === hidden) continue;
      if (!mayGo(entry) || found.push({ parent, entry }) > leftoversMax) throw notEmpty(bucket);
      if (entry.kind !== "directory") continue;
      if ((await storedBytes(bucket.vfs, entry.ino, "object")) !== null) throw notEmpty(bucket);
      directories.push(entry.ino);
    }
  }
  return found.toReversed();
}

async function removeLeftovers(bucket: Bucket, leftovers: readonly Leftover[]): Promise<void> {
  for (const { parent, entry } of leftovers) {
    if (entry.kind === "directory") await removeIfEmpty(bucket, parent, entry.name, () => true);
    else await bucket.vfs.swaps.swap({ parent, name: swapName, ino: null, isExpected: () => true }, superuser);
  }
}

/** Empties a directory of `.cfs-s3`. It stops at the entry `versions` of the top one. */
async function clear(bucket: Bucket, directory: InodeNumber, isTop: boolean): Promise<void> {
  const { vfs } = bucket;
  for (
    let entries = await firstEntries(vfs, directory, pageEntries);
    entries.length > 0;
    entries = await firstEntries(vfs, directory, pageEntries)
  ) {
    for (const { ino, name, kind } of entries) {
      if (kind === "directory" && !(isTop && name === "versions")) await clear(bucket, ino, false);
      await vfs.swaps.swap({ parent: directory, name, ino: null, isExpected: () => true }, superuser);
    }
  }
}

async function remove(bucket: Bucket, root: InodeNumber): Promise<void> {
  const { vfs, ino, caller } = bucket;
  const [hidden, versions] = [await findHidden(bucket, []), await findHidden(bucket, ["versions"])];
  const leftovers = await leftoversIn(bucket, ino, hidden);
  const ofVersions = versions === null ? [] : await leftoversIn(bucket, versions, null);
  await removeLeftovers(bucket, leftovers);
  if ((await firstEntries(vfs, ino, 2)).some((entry) => entry.ino !== hidden)) throw notEmpty(bucket);
  if (hidden !== null) {
    await removeLeftovers({ ...bucket, caller: superuser }, ofVersions);
    await clear(bucket, hidden, true);
    await vfs.removeDirectory(ino, hiddenName, superuser);
  }
  const isRemoved = await vfs.swaps.swap(
    { parent: root, name: bucket.name as Name, ino: null, isExpected: (now) => now?.ino === ino },
    caller,
  );
  if (!isRemoved) throw noSuchBucket(bucket.name);
}

export async function deleteBucket(store: Store, request: S3Request): Promise<S3Response> {
  const bucket = await store.bucket(request.caller, request.bucket);
  const { vfs, root } = request.caller;
  mustOwn(bucket);
  await vfs.access(root, mayWrite, bucket.caller);
  try {
    await durably(vfs, () => remove(bucket, root));
  } catch (reason) {
    if (hasCode(reason, "NOT_EMPTY")) throw notEmpty(bucket);
    throw isGone(reason) ? new S3Error("OperationAborted", "Somebody else is changing the bucket. Send the request again.") : reason;
  }
  return { status: 204 };
}
