/** The operations for versioning and object lock. */
import { earliestMs } from "@cfs/core";
import type { Interceptor, Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { ownBucket, settingOperations } from "../rules/setting-operations.ts";
import { mustOwn } from "../store/store.ts";
import type { Bucket, Store } from "../store/store.ts";
import { despiteRaces } from "../store/walk.ts";
import { readXml } from "../xml/xml-reader.ts";
import { xmlDocument, xmlResponse } from "../xml/xml-writer.ts";
import { History } from "./history.ts";
import type { Version } from "./history.ts";
import {
  bypassHeader,
  checkLockOfTenant,
  checkRetentionChange,
  holdOf,
  lacksLockSetting,
  lockHeaders,
  lockOfNew,
  lockSetting,
  modeOf,
  untilMsOf,
} from "./lock-rules.ts";
import type { BucketLock, ObjectLock } from "./lock-rules.ts";
import { changeHistory } from "./remove-version.ts";
import { listVersions } from "./version-listing.ts";
import { readLock, writeLock } from "./version-locks.ts";
import { asksToBypass, findVersion, mustOwnVersion, versioningOfKey } from "./versioned-objects.ts";
import type { VersionsParts } from "./versioned-objects.ts";
import { versioningOf, versioningSetting } from "./versioning-state.ts";

type Parts = Pick<VersionsParts, "clock"> & { readonly store: Store };

const lockEnabledHeader = "x-amz-bucket-object-lock-enabled";

function folderHasNoLock(): S3Error {
  return new S3Error("InvalidRequest", "Only a key that is the path of a file can have a lock. A folder marker has no versions.");
}

async function historyOf(store: Store, request: S3Request): Promise<History> {
  const bucket = await store.bucket(request.caller, request.bucket);
  if ((await lockSetting.read(bucket)) === null) throw lacksLockSetting();
  if ((await versioningOfKey(bucket, request.key)) === "Off") throw folderHasNoLock();
  return new History(bucket, request.key);
}

async function ownVersion(history: History, request: S3Request): Promise<Version> {
  const version = await findVersion(history, request.query.get("versionId") ?? null);
  mustOwnVersion(history.bucket, await history.objectOf(version));
  return version;
}

async function lockPart<Name extends keyof ObjectLock>(
  store: Store,
  request: S3Request,
  name: Name,
): Promise<NonNullable<ObjectLock[Name]>> {
  const history = await historyOf(store, request);
  const part = (await despiteRaces(async () => readLock(history.bucket, await ownVersion(history, request))))[name];
  if (part === null) throw new S3Error("NoSuchObjectLockConfiguration", "The specified object does not have an ObjectLock configuration.");
  return part;
}

type LockChange = (old: ObjectLock, bucket: Bucket, nowMs: number) => ObjectLock;

async function changeLock({ store, clock }: Parts, request: S3Request, change: LockChange): Promise<S3Response> {
  const history = await historyOf(store, request);
  const { bucket } = history;
  // A caller without rights must not take the lock of a key.
  await despiteRaces(() => ownVersion(history, request));
  return changeHistory(history, async () => {
    const version = await ownVersion(history, request);
    const nowMs = earliestMs(clock);
    await writeLock(history, version, change(await readLock(bucket, version), bucket, nowMs), nowMs);
    return { headers: { "x-amz-version-id": version.id } };
  });
}

async function putRetention(parts: Parts, request: S3Request): Promise<S3Response> {
  const node = (await readXml(request, "Retention")).only("Mode", "RetainUntilDate");
  return changeLock(parts, request, (old, bucket, nowMs) => {
    const retention =
      node.elements.length === 0
        ? null
        : { mode: modeOf(node.requiredText("Mode"), "MalformedXML"), untilMs: untilMsOf(node.requiredText("RetainUntilDate"), nowMs) };
    if (asksToBypass(request)) mustOwn(bucket);
    checkRetentionChange(old.retention, retention, asksToBypass(request), nowMs);
    return { ...old, retention };
  });
}

async function putLegalHold(parts: Parts, request: S3Request): Promise<S3Response> {
  const isHeld = holdOf((await readXml(request, "LegalHold")).only("Status").requiredText("Status"), "MalformedXML");
  return changeLock(parts, request, (old, bucket) => {
    if (!isHeld) mustOwn(bucket);
    return { ...old, isHeld };
  });
}

function bucketOperations(store: Store): Operation[] {
  return [
    ...settingOperations(store, {
      setting: versioningSetting,
      names: ["GetBucketVersioning", "PutBucketVersioning"],
      missing: () => xmlResponse("VersioningConfiguration", {}),
      // Clients ask for it before they work on a bucket.
      isForAll: true,
      async prepare(bucket, state) {
        if (state === "Suspended" && (await lockSetting.read(bucket)) !== null)
          throw new S3Error("InvalidBucketState", "A bucket with object lock cannot suspend versioning.");
      },
    }),
    ...settingOperations<BucketLock>(store, {
      setting: lockSetting,
      names: ["GetObjectLockConfiguration", "PutObjectLockConfiguration"],
      missing() {
        throw new S3Error("ObjectLockConfigurationNotFoundError", "Object Lock configuration does not exist for this bucket.");
      },
      isForAll: true,
      async prepare(bucket, { byDefault }, request) {
        checkLockOfTenant(byDefault, request.caller.tenant);
        if ((await versioningOf(bucket)) !== "Enabled") throw new S3Error("InvalidBucketState", "Enable versioning before object lock.");
      },
    }),
  ];
}

export function versionOperations(parts: Parts): Operation[] {
  const { store } = parts;
  const getRetention = async (request: S3Request): Promise<S3Response> => {
    const { mode, untilMs } = await lockPart(store, request, "retention");
    return xmlResponse("Retention", { Mode: mode, RetainUntilDate: new Date(untilMs) });
  };
  const getLegalHold = async (request: S3Request): Promise<S3Response> =>
    xmlResponse("LegalHold", { Status: (await lockPart(store, request, "isHeld")) ? "ON" : "OFF" });
  return [
    ...bucketOperations(store),
    { name: "ListObjectVersions", handle: (request) => listVersions(store, request) },
    { name: "GetObjectRetention", handle: getRetention },
    { name: "PutObjectRetention", headers: [bypassHeader], handle: (request) => putRetention(parts, request) },
    { name: "GetObjectLegalHold", handle: getLegalHold },
    { name: "PutObjectLegalHold", handle: (request) => putLegalHold(parts, request) },
  ];
}

/** Checks the lock of a new object before its bytes arrive, and makes buckets with object lock. */
export function lockInterceptor({ store, clock }: Parts): Interceptor {
  const checked: Interceptor["intercept"] = async (request, next) => {
    const bucket = await store.bucket(request.caller, request.bucket);
    const lock = lockOfNew(request.headers, (await lockSetting.read(bucket))?.value ?? null, earliestMs(clock));
    checkLockOfTenant(lock.retention, request.caller.tenant);
    if (request.key.endsWith("/")) throw folderHasNoLock();
    return next(request);
  };
  const create: Interceptor["intercept"] = async (request, next) => {
    const wanted = request.headers.get(lockEnabledHeader)?.toLowerCase() ?? "false";
    if (wanted !== "true" && wanted !== "false") throw new S3Error("InvalidArgument", `${lockEnabledHeader} is true or false.`);
    const response = await next(request);
    if (wanted === "false") return response;
    const bucket = await ownBucket(store, request);
    await versioningSetting.write(bucket, xmlDocument("VersioningConfiguration", { Status: "Enabled" }));
    if ((await lockSetting.read(bucket)) === null)
      await lockSetting.write(bucket, xmlDocument("ObjectLockConfiguration", { ObjectLockEnabled: "Enabled" }));
    return response;
  };
  return {
    headers: {
      CreateBucket: [lockEnabledHeader],
      PutObject: lockHeaders,
      CopyObject: lockHeaders,
      CreateMultipartUpload: lockHeaders,
      DeleteObject: [bypassHeader],
      DeleteObjects: [bypassHeader],
    },
    intercept(request, next) {
      if (request.operation === "CreateBucket") return create(request, next);
      return lockHeaders.some((name) => request.headers.has(name)) ? checked(request, next) : next(request);
    },
  };
}
