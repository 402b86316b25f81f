/** Where versions, locks and ACLs join the changes and reads of objects. */
import type { InodeNumber } from "@cfs/core";
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { WriteConditions } from "./conditions.ts";
import { noSuchKey, openObject } from "./open-object.ts";
import type { OpenObject } from "./open-object.ts";
import { removeObject } from "./remove.ts";
import type { Bucket } from "./store.ts";
import type { StoredObject } from "./stored-object.ts";

export interface Change {
  readonly bucket: Bucket;
  readonly key: string;
  readonly conditions?: WriteConditions | undefined;
  /** Absent if no client has asked for the change. */
  readonly request?: Pick<S3Request, "headers" | "responseHeaders"> | undefined;
}

export interface Access {
  /** As in a policy, but without `s3:`, and as for the current version. */
  readonly action: string;
  readonly key: string | null;
  readonly versionId: string | null;
  /** The ETag of one key of DeleteObjects, which has no header for it. */
  readonly ifMatch?: string | undefined;
}

export interface Removal {
  readonly versionId: string | null;
  readonly isDeleteMarker: boolean;
}

/** `prepare`, `reserve`, `keep` and `published` run inside `around`. */
export interface ObjectHooks {
  /** Surrounds each `publish`, for a lock. */
  around(change: Change, run: () => Promise<StoredObject>): Promise<StoredObject>;
  /** Null if the bucket keeps no versions. Then `keep` is not called. */
  newVersionId(change: Change): Promise<string | null>;
  /** The file is sealed and has no name yet. For a folder marker it is the directory. */
  prepare(change: Change, ino: InodeNumber): Promise<void>;
  /**
   * After `prepare` of a file: takes all that `published` will need, so that this is not refused.
   */
  reserve(change: Change, ino: InodeNumber): Promise<void>;
  /**
   * Before each attempt to replace a file, which succeeds only if `old` still has the key.
   */
  keep(change: Change, old: StoredObject): Promise<void>;
  /** The server has accepted the new name. `around` makes durable what this changes. */
  published(change: Change, object: StoredObject): Promise<void>;
  /** For every read. It throws if there is no such object. It adds id and lock to `headers`. */
  open(bucket: Bucket, key: string, versionId: string | null, headers?: Record<string, string>): Promise<OpenObject>;
  /** For every delete. */
  remove(change: Change, versionId: string | null): Promise<Removal>;
  /**
   * Opens a bucket for the source of a copy, or for one key of a delete of many.
   */
  authorize(request: S3Request, bucket: string, access: Access, store: Bucket["store"]): Promise<Bucket>;
}

function mustBeCurrent(versionId: string | null): void {
  if (versionId !== null && versionId !== "null") throw new S3Error("InvalidArgument", "Invalid version id specified.");
}

export const plainHooks: ObjectHooks = {
  around: (_change, run) => run(),
  newVersionId: () => Promise.resolve(null),
  prepare: () => Promise.resolve(),
  reserve: () => Promise.resolve(),
  keep: () => Promise.resolve(),
  published: () => Promise.resolve(),
  async open(bucket, key, versionId) {
    mustBeCurrent(versionId);
    const open = await openObject(bucket, key);
    if (open === null) throw noSuchKey(key);
    return open;
  },
  async remove({ bucket, key, conditions }, versionId) {
    mustBeCurrent(versionId);
    await removeObject(bucket, key, { conditions });
    return { versionId: null, isDeleteMarker: false };
  },
  authorize: (request, bucket, _access, store) => store.bucket(request.caller, bucket),
};
