/**
 * The encryption setting of a bucket, and AES256, which here is the encryption of the drives. The
 * folder `encryption` has the objects with keys of their own.
 *
 * Invariant: an answer names AES256 only while all drives are encrypted completely. A request that
 * asks for it at another time is refused before it stores a byte.
 */
import { mayExecute } from "@cfs/namespace";
import {
  contextHeader,
  customerPrefix,
  encryptionAlgorithm,
  encryptionHeader,
  keyHeaders,
  keyNameHeader,
  kmsAlgorithm,
  sourcePrefix,
  wishOf,
} from "../encryption/encryption-headers.ts";
import { encryptionRoot, encryptionSetting } from "../encryption/encryption-setting.ts";
import { laterSteps } from "../http/fulfilled-headers.ts";
import type { Interceptor, Operation, S3Request, S3Response } from "../http/operation.ts";
import type { OperationName } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import { uploadIdOf } from "../multipart/upload-access.ts";
import { findUpload } from "../multipart/uploads.ts";
import { ownBucket, settingTextOf } from "../rules/setting-operations.ts";
import type { Store } from "../store/store.ts";
import { xmlResponse } from "../xml/xml-writer.ts";

/** Of all drives together. "unknown": one that is out of service may be plain. */
export type DriveState = "encrypted" | "converting" | "plain" | "unknown";

export interface Drives {
  /** As the cluster has reported it in the last seconds. */
  readonly encryption: DriveState;
  /** Asks the cluster again. */
  refresh(): Promise<void>;
}

export const plainDrives: Drives = { encryption: "plain", refresh: () => Promise.resolve() };

export { encryptionAlgorithm, encryptionHeader };

const writeHeaders = [encryptionHeader, keyNameHeader, contextHeader];
const newObjects: readonly OperationName[] = ["PutObject", "CopyObject", "CreateMultipartUpload"];
const writes: readonly OperationName[] = [...newObjects, ...laterSteps];
const reads: readonly OperationName[] = ["GetObject", "HeadObject", "GetObjectAttributes"];

function notEncrypted(state: Exclude<DriveState, "encrypted">, otherCure: string): S3Error {
  const convert = "run `cfs admin encryption convert`";
  if (state === "unknown") {
    const cause = "a drive is out of service, or a server runs an earlier release";
    const cure = "Try again; `cfs admin encryption status` shows the drives.";
    return new S3Error("ServiceUnavailable", `The gateway cannot confirm that all drives are encrypted, because ${cause}. ${cure}`);
  }
  const [problem, cure] =
    state === "plain"
      ? ["Not all drives of the cluster are encrypted", `Start each server with --drive-key-file, and ${convert}`]
      : ["The encryption of the drives is not finished", `To finish it, ${convert}`];
  return new S3Error("InvalidRequest", `${problem}. ${cure}. Or ${otherCure}.`);
}

async function mustBeEncrypted(drives: Drives, otherCure: string): Promise<void> {
  // The conversion may have ended a moment ago.
  if (drives.encryption !== "encrypted") await drives.refresh();
  const state = drives.encryption;
  if (state !== "encrypted") throw notEncrypted(state, otherCure);
}

export function encryptionOperations(store: Store, drives: Drives): Operation[] {
  const get = async (request: S3Request): Promise<S3Response> => {
    const bucket = await store.bucket(request.caller, request.bucket);
    await bucket.vfs.access(bucket.ino, mayExecute, bucket.caller);
    const stored = await encryptionSetting.read(bucket);
    const answer = stored && { headers: { "content-type": "application/xml" }, body: stored.text };
    if (answer !== null && stored?.value.algorithm !== encryptionAlgorithm) return answer;
    // A tool must not conclude from an outage that its setting is gone.
    if (drives.encryption === "unknown" && stored !== null) throw notEncrypted("unknown", "");
    if (drives.encryption !== "encrypted") {
      const message = "The bucket has no encryption, because not all drives are encrypted; `cfs admin encryption status` shows them.";
      throw new S3Error("ServerSideEncryptionConfigurationNotFoundError", message);
    }
    if (answer !== null) return answer;
    return xmlResponse(encryptionRoot, {
      Rule: { ApplyServerSideEncryptionByDefault: { SSEAlgorithm: encryptionAlgorithm }, BucketKeyEnabled: false },
    });
  };
  const put = async (request: S3Request): Promise<S3Response> => {
    const bucket = await ownBucket(store, request);
    const text = await settingTextOf(request);
    const { algorithm, keyName } = encryptionSetting.parse(text);
    if (algorithm === encryptionAlgorithm) await mustBeEncrypted(drives, `choose ${kmsAlgorithm}`);
    else if (algorithm === kmsAlgorithm) await store.keys.newest(request.caller, keyName);
    // Release 0.3.0 takes any setting as a demand for encrypted drives.
    else if (drives.encryption !== "encrypted") await store.keys.mustBeUpgraded();
    await encryptionSetting.write(bucket, text);
    return {};
  };
  const remove = async (request: S3Request): Promise<S3Response> => {
    await encryptionSetting.write(await ownBucket(store, request), null);
    return { status: 204 };
  };
  return [
    { name: "GetBucketEncryption", handle: get },
    { name: "PutBucketEncryption", handle: put },
    { name: "DeleteBucketEncryption", handle: remove },
  ];
}

function checkRead({ headers }: S3Request): void {
  const name = [encryptionHeader, keyNameHeader].find((one) => headers.has(one));
  if (name !== undefined) throw new S3Error("InvalidArgument", `Only a write can have ${name}. Send the request without it.`);
}

export function encryptionInterceptor(store: Store, drives: Drives): Interceptor {
  const checkWrite = async (request: S3Request): Promise<void> => {
    const wish = wishOf(request);
    if (wish?.kind === "drives") return mustBeEncrypted(drives, `ask for ${kmsAlgorithm}, or send the request without ${encryptionHeader}`);
    // A bucket can bring its setting to a plain cluster. A server with a key writes nothing plain.
    if (wish !== null || drives.encryption !== "plain") return;
    const bucket = await store.bucket(request.caller, request.bucket);
    if ((await encryptionSetting.read(bucket))?.value.algorithm !== encryptionAlgorithm) return;
    if (!laterSteps.includes(request.operation) || (await findUpload(bucket, request.key, uploadIdOf(request)))?.encryption === undefined)
      throw notEncrypted("plain", "remove the encryption that this bucket demands, with DeleteBucketEncryption");
  };
  const checked: Interceptor["intercept"] = async (request, next) => {
    if (writes.includes(request.operation)) await checkWrite(request);
    else checkRead(request);
    if (drives.encryption !== "encrypted") return next(request);
    // A slow answer sends its headers before it is complete.
    request.responseHeaders[encryptionHeader] = encryptionAlgorithm;
    return next(request);
  };
  const headers: Partial<Record<OperationName, readonly string[]>> = {};
  for (const name of reads) headers[name] = [encryptionHeader, keyNameHeader, ...keyHeaders(customerPrefix)];
  for (const name of writes)
    headers[name] = [...writeHeaders, ...keyHeaders(customerPrefix), ...(name.includes("Copy") ? keyHeaders(sourcePrefix) : [])];
  return {
    headers: { ...headers, ListParts: keyHeaders(customerPrefix) },
    intercept: (request, next) => (request.operation in headers ? checked(request, next) : next(request)),
  };
}
