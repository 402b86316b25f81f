/**
 * Gives a staged file its key. Every PUT, copy, form and completed upload ends here.
 *
 * Invariants: the key leads to the old file or to the whole new one. The name changes only if it
 * still has the file that the conditions were checked against. The change is durable on return.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { mayWrite } from "@cfs/namespace";
import type { Attributes } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { checkConditions } from "./conditions.ts";
import { makeDirectories, pruneDirectories } from "./directories.ts";
import type { Change } from "./hooks.ts";
import { pathOfKey } from "./key-paths.ts";
import type { KeyPath } from "./key-paths.ts";
import { removeUnlisted } from "./leftovers.ts";
import { noSuchKey } from "./open-object.ts";
import type { StagedFile } from "./staged-file.ts";
import { isOwner } from "./store.ts";
import type { Bucket } from "./store.ts";
import { describe, encodeRecord, isSameContent, objectOf, recordName } from "./stored-object.ts";
import type { Description, StoredObject } from "./stored-object.ts";
import { settleDoubt } from "./touched-files.ts";
import { despiteRaces, findDirectory, findEntry, hasCode, superuser } from "./walk.ts";
import { writeStored } from "./xattrs.ts";

const xattrCreate = 1;
const xattrReplace = 2;

/** Undefined after a race. If-Match needs an object, so it makes no directory. */
async function directoryFor({ bucket, key, conditions }: Change, { directories }: KeyPath): Promise<Attributes | undefined> {
  if (conditions?.ifMatch === undefined) return makeDirectories(bucket, directories);
  const found = await findDirectory(bucket, directories);
  if (found === null) throw noSuchKey(key);
  return found;
}

function keyIsDirectory(bucket: Bucket, obstacle: string): S3Error {
  const example = obstacle !== "" && isOwner(bucket) ? `, such as "${obstacle}"` : "";
  const next = "Delete what is below it, or choose another key. What no listing shows must be removed on a mount.";
  return new S3Error("KeyConflict", `This key is a folder marker or a directory with entries${example}. ${next}`);
}

/** Returns undefined after a race. */
async function tryToName(
  change: Change,
  parent: InodeNumber,
  name: Name,
  { attributes, versionId }: StoredObject,
): Promise<true | undefined> {
  const { bucket, key, conditions } = change;
  const { vfs, caller } = bucket;
  const found = await findEntry(vfs, parent, name, caller);
  // Without a reason to compare, racing PUTs need not try again.
  const mustCompare = conditions !== undefined || versionId !== null;
  const old = mustCompare && found?.kind === "file" ? await describe(vfs, found) : null;
  if (conditions !== undefined) checkConditions(conditions, key, old);
  if (found?.kind === "directory") {
    const obstacle = await removeUnlisted(bucket, parent, name, found);
    if (obstacle === null) return undefined;
    throw keyIsDirectory(bucket, obstacle);
  }
  if (old !== null && versionId !== null) await bucket.store.hooks.keep(change, await settleDoubt(bucket, old));
  const isExpected = (current: Attributes | null): boolean => {
    if (current?.kind === "directory") return false;
    return !mustCompare || (current === null || found === null ? current === found : isSameContent(current, found));
  };
  return (await vfs.swaps.swap({ parent, name, ino: attributes.ino, isExpected }, caller)) || undefined;
}

/** Returns undefined after a race. All markers have one ETag, so only their presence can change. */
async function tryToMark(
  change: Change,
  directory: Attributes,
  description: Description,
  file: StoredObject,
): Promise<StoredObject | undefined> {
  const { bucket, key, conditions } = change;
  const { vfs } = bucket;
  await vfs.access(directory.ino, mayWrite, bucket.caller);
  const old = await describe(vfs, directory);
  if (conditions !== undefined) checkConditions(conditions, key, old.hasRecord ? old : null);
  const record = encodeRecord({ ...description, parts: [] }, 0, file.modified, null);
  try {
    await vfs.setXattr(directory.ino, recordName, record, old.hasRecord ? xattrReplace : xattrCreate, false, superuser);
  } catch (reason) {
    if (hasCode(reason, "EXISTS", "NO_DATA")) return undefined;
    throw reason;
  }
  if ((await vfs.getAttributes(directory.ino, false)).attributes.nlink === 0) return undefined;
  await writeStored(vfs, directory.ino, "tags", description.tags?.length ? description.tags : null);
  await bucket.store.hooks.prepare(change, directory.ino);
  return objectOf(directory, record);
}

export function folderHasBytes(): S3Error {
  return new S3Error("InvalidArgument", "A key that ends with a slash is a directory, so its object must be empty.");
}

export async function publish(
  bucket: Bucket,
  key: string,
  staged: StagedFile,
  description: Description,
  options: Pick<Change, "conditions" | "request"> = {},
): Promise<StoredObject> {
  const { store } = bucket;
  const path = pathOfKey(key);
  const change: Change = { bucket, key, ...options };
  if (path.name === null && staged.sizeBytes > 0) throw folderHasBytes();
  const place = async (file: StoredObject): Promise<StoredObject | undefined> => {
    // The path is walked again, because its directories may have been moved during the upload.
    const directory = await directoryFor(change, path);
    if (directory === undefined) return undefined;
    if (path.name === null) return tryToMark(change, directory, description, file);
    return (await tryToName(change, directory.ino, path.name, file)) && file;
  };
  const sealAndPlace = async (): Promise<StoredObject> => {
    const file = await staged.seal(description, path.name === null ? null : await store.hooks.newVersionId(change));
    if (path.name !== null) {
      await store.hooks.prepare(change, staged.ino);
      await store.hooks.reserve(change, staged.ino);
    }
    return despiteRaces(() => place(file)).catch(async (reason: unknown) => {
      await pruneDirectories(bucket, path.directories);
      throw reason;
    });
  };
  return store.hooks.around(change, async () => {
    const object = await store.change(bucket, key, sealAndPlace);
    await store.hooks.published(change, object);
    return object;
  });
}
