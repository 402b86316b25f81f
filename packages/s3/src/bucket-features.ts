/** Adds all that the settings of a bucket control to a store: versions, access, rules and more. */
import { accessOperations, aclInterceptor } from "./access/access-operations.ts";
import { aclHeader, parseAcl, writeObjectAcl } from "./access/acl.ts";
import { Admission } from "./access/admission.ts";
import { expectedOwnerInterceptor } from "./access/expected-owner.ts";
import { grantInterceptor } from "./access/grant-headers.ts";
import { mustTakeAcl } from "./access/grants-in-force.ts";
import { applyOwnership, ownershipInterceptor, ownershipOperations } from "./access/ownership.ts";
import { publicAccessOperations } from "./access/public-access.ts";
import { absentFeatureOperations } from "./buckets/absent-features.ts";
import { encryptionInterceptor, encryptionOperations, plainDrives } from "./buckets/encryption.ts";
import { notificationOperations } from "./events/notifications.ts";
import { S3Error } from "./http/s3-error.ts";
import type { S3Service, ServiceParts } from "./operations.ts";
import { BucketJobs } from "./rules/bucket-jobs.ts";
import { corsInterceptor, corsOperations } from "./rules/cors.ts";
import { lifecycleOperations } from "./rules/lifecycle.ts";
import type { ObjectHooks } from "./store/hooks.ts";
import type { Store } from "./store/store.ts";
import { lockInterceptor, versionOperations } from "./versions/version-operations.ts";
import { VersionedObjects } from "./versions/versioned-objects.ts";

function hooksOf(versions: VersionedObjects, admission: Admission): ObjectHooks {
  return {
    around: (change, run) => versions.around(change, run),
    newVersionId: (change) => versions.newVersionId(change),
    async prepare({ bucket, key, request }, ino) {
      const canned = request?.headers.get(aclHeader) ?? "private";
      const acl = parseAcl(canned);
      // The settings can have changed since the upload began.
      await mustTakeAcl(bucket, acl);
      // The directory of a folder marker may hold the files of others, so it keeps its owner.
      if (!key.endsWith("/")) await applyOwnership(bucket, ino, canned);
      // A new file has no ACL, but the directory of a folder marker may have one.
      if (acl !== "private" || key.endsWith("/")) await writeObjectAcl(bucket, ino, acl);
    },
    reserve: (change, ino) => versions.reserve(change, ino),
    keep: (change, old) => versions.keep(change, old),
    published: (change, object) => versions.published(change, object),
    async open(bucket, key, versionId, headers) {
      const open = await versions.open(bucket, key, versionId, headers);
      if (admission.mayRead(bucket, open.object.attributes.ino)) return open;
      await open.close();
      throw new S3Error("SlowDown", "The object was replaced meanwhile. Send the request again.");
    },
    remove: (change, versionId) => versions.remove(change, versionId),
    authorize: (request, bucket, access) => admission.authorize(request, bucket, access),
  };
}

export function bucketFeatures(store: Store, parts: ServiceParts): S3Service {
  const { clock, background, drives = plainDrives } = parts;
  const admission = new Admission(store, clock, drives);
  store.hooks = hooksOf(new VersionedObjects(parts), admission);
  const jobs = background === undefined ? null : new BucketJobs({ ...parts, store, background });
  return {
    operations: [
      ...accessOperations(store),
      ...publicAccessOperations(store),
      ...ownershipOperations(store),
      ...encryptionOperations(store, drives),
      ...absentFeatureOperations(store),
      ...corsOperations(store),
      ...versionOperations({ store, clock }),
      ...lifecycleOperations(store),
      ...notificationOperations(store, background?.webhooks ?? null),
    ],
    interceptors: [
      corsInterceptor(store),
      grantInterceptor(store),
      admission,
      expectedOwnerInterceptor(store),
      encryptionInterceptor(store, drives),
      aclInterceptor(store),
      ownershipInterceptor(store),
      lockInterceptor({ store, clock }),
    ],
    close: async () => jobs?.close(),
  };
}
