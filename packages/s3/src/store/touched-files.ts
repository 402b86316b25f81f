/**
 * An uploaded file with its old size and a new mtime was touched, or edited in place. Only the
 * first keeps its version id and its metadata, so the gateway compares its bytes with its ETag.
 *
 * Invariant: the verdict is stored with the mtime that it is about. So a file is read once for each
 * `touch`, and never again after an edit.
 */
import { constants } from "node:fs";
import type { Attributes } from "@cfs/vfs";
import { hasUploadedBytes } from "./file-sums.ts";
import type { Bucket } from "./store.ts";
import { describe, isSameContent, objectOf, recordName, withVerdict } from "./stored-object.ts";
import type { StoredObject } from "./stored-object.ts";
import { hasCode, superuser } from "./walk.ts";
import { storedBytes } from "./xattrs.ts";

async function compare({ store, vfs }: Bucket, object: StoredObject): Promise<StoredObject> {
  const { attributes } = object;
  const { ino } = attributes;
  const { handle } = await vfs.open(ino, constants.O_RDONLY | constants.O_NOATIME, superuser);
  try {
    const isSame = await hasUploadedBytes({ store, vfs, handle }, object);
    const bytes = await storedBytes(vfs, ino, "object");
    const isSettled = isSameContent((await vfs.getAttributes(ino, false)).attributes, attributes);
    if (bytes === null || (isSame && !isSettled)) return object;
    const record = withVerdict(bytes, attributes.mtime, isSame);
    try {
      await vfs.setXattr(ino, recordName, record, 0, false, superuser);
    } catch (reason) {
      // A locked file is compared again the next time.
      if (!hasCode(reason, "NOT_PERMITTED", "READ_ONLY")) throw reason;
    }
    return objectOf(attributes, record);
  } finally {
    await vfs.release(handle);
  }
}

/** Requests for one file share the work, also a client that has lost patience and asks again. */
export function settleDoubt(bucket: Bucket, object: StoredObject): Promise<StoredObject> | StoredObject {
  if (!object.isInDoubt) return object;
  const { comparisons } = bucket.store;
  const { ino, ctime } = object.attributes;
  const id = `${ino} ${ctime.sec} ${ctime.nsec}`;
  const comparison = comparisons.get(id) ?? compare(bucket, object).finally(() => comparisons.delete(id));
  comparisons.set(id, comparison);
  return comparison;
}

/** As `describe`, for a caller that needs the version id or the metadata. */
export async function describeFully(bucket: Bucket, attributes: Attributes): Promise<StoredObject> {
  return settleDoubt(bucket, await describe(bucket.vfs, attributes));
}
