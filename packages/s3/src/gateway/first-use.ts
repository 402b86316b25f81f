/**
 * The key and the bucket with which a gateway starts. The cluster does not store the key, so it
 * needs no secret of the authority, and a start with another one ends the old one.
 */
import type { GatewayKey } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { InodeNumber, Logger, Name } from "@cfs/core";
import type { CachedVfs } from "@cfs/vfs";
import { newBucket } from "../buckets/create-bucket.ts";
import { durably } from "../store/durably.ts";
import { findEntry, hasCode, superuser } from "../store/walk.ts";

export interface FirstUse {
  readonly key: { readonly accessKey: string; readonly secretKey: string } | null;
  readonly bucket: string | null;
  /** The key acts as this user, who owns the bucket. */
  readonly uid: number;
  readonly gid: number;
}

export function firstKeyOf({ key, uid, gid }: FirstUse): GatewayKey | undefined {
  if (key === null) return undefined;
  const shown = { accessKey: key.accessKey, name: "", uid, gid, groups: [], tenant: "", isReadOnly: false, createdSec: 0 };
  return { key: shown, tenantId: "", secretKey: key.secretKey, sealed: "" };
}

/** A full cluster only causes a warning, because clients must be able to delete. */
export async function makeFirstBucket(vfs: CachedVfs, root: InodeNumber, { bucket, uid, gid }: FirstUse, logger: Logger): Promise<void> {
  if (bucket === null) return;
  const found = await findEntry(vfs, root, bucket as Name, superuser);
  if (found !== null) {
    if (found.kind === "directory" && (uid === 0 || found.uid === uid)) return;
    const next = "choose another CFS_S3_BUCKET, or set CFS_S3_USER to its owner";
    return logger.warn("the first bucket is a file, or belongs to another user", { bucket, owner: found.uid, next });
  }
  try {
    const { attributes } = await durably(vfs, () => vfs.makeNode(root, bucket as Name, newBucket, { ...superuser, uid, gid }));
    vfs.forget(attributes.ino, 1);
  } catch (reason) {
    if (hasCode(reason, "EXISTS")) return;
    if (!hasCode(reason, "NO_SPACE", "QUOTA", "READ_ONLY", "NOT_PERMITTED", "ACCESS_DENIED")) throw reason;
    logger.warn("the first bucket was not made", { bucket, reason: CfsError.from(reason).message });
  }
}
