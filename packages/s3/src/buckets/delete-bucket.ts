/**
 * DeleteBucket. A bucket is empty if it holds only directories, drafts and unfinished uploads.
 *
 * Invariant: it never removes an object or a version, also not one that arrives meanwhile. It looks
 * for all reasons to refuse before it removes anything.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { isSealed, mayWrite } from "@cfs/namespace";
import type { S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { entriesOf } from "../multipart/uploads.ts";
import { firstEntries, noSuchBucket } from "../store/directories.ts";
import { durably } from "../store/durably.ts";
import { findHidden, hiddenName } from "../store/hidden.ts";
import { leftoversIn, removeLeftovers, removeTree, tryToRemove } from "../store/leftovers.ts";
import type { Leftover, LeftoverRules } from "../store/leftovers.ts";
import { mustOwn } from "../store/store.ts";
import type { Bucket, Store } from "../store/store.ts";
import { recordName } from "../store/stored-object.ts";
import { hasCode, isGone, superuser } from "../store/walk.ts";

const hiddenEntriesMax = 1000;

function notEmpty({ name }: Bucket, example = ""): S3Error {
  const next = "Delete its objects and versions first. Links and other files that are no objects must be removed on a mount.";
  return new S3Error("BucketNotEmpty", `The bucket is not empty${example}. ${next}`, { fields: { BucketName: name } });
}

async function onlyLeftovers(bucket: Bucket, top: InodeNumber, rules: LeftoverRules): Promise<readonly Leftover[]> {
  const { leftovers, obstacle } = await leftoversIn(bucket, top, rules);
  if (obstacle === null) return leftovers;
  throw notEmpty(bucket, top === bucket.ino ? `: it has "${obstacle}"` : ": it has old versions or delete markers");
}

async function mustHaveNoLock(bucket: Bucket, directory: InodeNumber, path: string): Promise<void> {
  for await (const { name, attributes } of entriesOf(bucket, directory, "", recordName)) {
    if (isSealed(attributes))
      throw new S3Error("AccessDenied", `The file ${path}/${name} of the bucket is locked. \`cfs admin retention show\` has the date.`);
    if (attributes.kind === "directory") await mustHaveNoLock(bucket, attributes.ino, `${path}/${name}`);
  }
}

async function removeHidden(asRoot: Bucket, hidden: InodeNumber): Promise<void> {
  const { vfs } = asRoot;
  // A version that arrives now makes the removal of this directory fail.
  if ((await findHidden(asRoot, ["versions"])) !== null) await vfs.removeDirectory(hidden, "versions" as Name, superuser);
  for (const entry of await firstEntries(vfs, hidden, hiddenEntriesMax))
    if (entry.name !== "versions") await removeTree(asRoot, hidden, entry);
  await vfs.removeDirectory(asRoot.ino, hiddenName, superuser);
}

async function remove(bucket: Bucket, root: InodeNumber): Promise<void> {
  const { vfs, ino } = bucket;
  const removeBucket = (): Promise<boolean> => tryToRemove(bucket, root, bucket.name as Name, ino);
  const [hidden, versions] = [await findHidden(bucket, []), await findHidden(bucket, ["versions"])];
  const leftovers = await onlyLeftovers(bucket, ino, { skipped: hidden });
  // A crash can leave the record of a lock without its version.
  const ofVersions = versions === null ? [] : await onlyLeftovers(bucket, versions, { mayGo: (name) => name.endsWith(".lock") });
  if (await removeBucket()) return;
  if (hidden !== null) await mustHaveNoLock(bucket, hidden, hiddenName);
  const asRoot = { ...bucket, caller: superuser };
  await removeLeftovers(asRoot, [...leftovers, ...ofVersions]);
  if ((await firstEntries(vfs, ino, 2)).some((entry) => entry.ino !== hidden)) throw notEmpty(bucket);
  if (hidden !== null) await removeHidden(asRoot, hidden);
  if (await removeBucket()) return;
  throw (await firstEntries(vfs, ino, 1)).length > 0 ? notEmpty(bucket) : noSuchBucket(bucket.name);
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
    if (hasCode(reason, "BUSY"))
      throw new S3Error(
        "InvalidBucketState",
        "The bucket is a cache or has a retention default. Remove that setting with `cfs admin` first.",
      );
    throw isGone(reason) ? new S3Error("OperationAborted", "Somebody else is changing the bucket. Send the request again.") : reason;
  }
  return { status: 204 };
}
