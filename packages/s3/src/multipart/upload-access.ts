/**
 * Who may use an upload. Its files lie where only root can enter, so the file system cannot judge.
 *
 * Its user adds parts and completes it. The owner of the bucket may also list and abort it.
 */
import { mayExecute, mayWrite } from "@cfs/namespace";
import type { Attributes } from "@cfs/vfs";
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { walkToMake } from "../store/directories.ts";
import { pathOfKey } from "../store/key-paths.ts";
import type { Bucket } from "../store/store.ts";
import { despiteRaces } from "../store/walk.ts";
import { findUpload, noSuchUpload } from "./uploads.ts";
import type { Upload } from "./uploads.ts";

export type UploadUse = "write" | "manage";

export function mayUse({ caller, attributes }: Bucket, { uid }: Upload, use: UploadUse): boolean {
  return caller.uid === uid || caller.uid === 0 || (use === "manage" && caller.uid === attributes.uid);
}

export function uploadIdOf({ query }: S3Request): string {
  return query.get("uploadId") ?? "";
}

export async function uploadOf(bucket: Bucket, request: S3Request, use: UploadUse): Promise<Upload> {
  const upload = await findUpload(bucket, request.key, uploadIdOf(request));
  if (upload === null) throw noSuchUpload(uploadIdOf(request));
  if (!mayUse(bucket, upload, use)) throw new S3Error("AccessDenied", "Another user has begun this upload.");
  return upload;
}

/** Throws unless the caller could put the key. Returns its deepest directory that exists. */
export function placeOfKey(bucket: Bucket, key: string): Promise<Attributes> {
  const { directories } = pathOfKey(key);
  return despiteRaces(async () => {
    const { last } = await walkToMake(bucket, directories);
    await bucket.vfs.access(last.ino, mayWrite | mayExecute, bucket.caller);
    return last;
  });
}
