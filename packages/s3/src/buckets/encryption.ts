/**
 * Server-side encryption, which here is the encryption of the drives with the servers' own keys.
 *
 * Invariant: an answer names AES256 only while all drives are encrypted completely. A request that
 * asks for more than that is refused before it stores a byte.
 */
import { mayExecute } from "@cfs/namespace";
import { laterSteps } from "../http/fulfilled-headers.ts";
import type { Interceptor, Operation, S3Request, S3Response } from "../http/operation.ts";
import type { OperationName } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import { ownBucket, settingTextOf } from "../rules/setting-operations.ts";
import { Setting } from "../rules/setting.ts";
import type { Store } from "../store/store.ts";
import type { XmlNode } from "../xml/xml-reader.ts";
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

export const encryptionHeader = "x-amz-server-side-encryption";
export const encryptionAlgorithm = "AES256";
const root = "ServerSideEncryptionConfiguration";
const bucketKeyHeader = `${encryptionHeader}-bucket-key-enabled`;
const ownKeyPrefixes = [`${encryptionHeader}-`, "x-amz-copy-source-server-side-encryption-"];
const newObjects: readonly OperationName[] = ["PutObject", "CopyObject", "CreateMultipartUpload"];
const writes: readonly OperationName[] = [...newObjects, ...laterSteps];
const reads: readonly OperationName[] = ["GetObject", "HeadObject", "GetObjectAttributes"];

function otherKeys(asked: string): S3Error {
  const cure = `Ask for ${encryptionAlgorithm}, which uses the keys of the drives, or encrypt in the client.`;
  return new S3Error("NotImplemented", `The gateway has no KMS and takes no keys from clients, so it cannot honour ${asked}. ${cure}`);
}

function mustBeOwnAlgorithm(algorithm: string): void {
  if (algorithm.startsWith("aws:")) throw otherKeys(algorithm);
  if (algorithm !== encryptionAlgorithm) throw new S3Error("InvalidArgument", `The only encryption method is ${encryptionAlgorithm}.`);
}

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

/** A bucket key only saves calls to a KMS, and keys of clients are refused whatever it blocks. */
function parseEncryption(node: XmlNode): typeof encryptionAlgorithm {
  const rule = node.only("Rule").requiredChild("Rule");
  rule.only("ApplyServerSideEncryptionByDefault", "BucketKeyEnabled", "BlockedEncryptionTypes").boolean("BucketKeyEnabled");
  for (const { content } of rule.child("BlockedEncryptionTypes")?.only("EncryptionType").elements ?? [])
    if (content !== "SSE-C" && content !== "NONE") throw new S3Error("MalformedXML", "A blocked EncryptionType is SSE-C or NONE.");
  const byDefault = rule.child("ApplyServerSideEncryptionByDefault")?.only("SSEAlgorithm", "KMSMasterKeyID");
  if (byDefault !== undefined) mustBeOwnAlgorithm(byDefault.requiredText("SSEAlgorithm"));
  if ((byDefault?.text("KMSMasterKeyID") ?? "") !== "") throw otherKeys("KMSMasterKeyID");
  return encryptionAlgorithm;
}

const encryptionSetting = Setting.ofXml("encryption", root, parseEncryption);

export function encryptionOperations(store: Store, drives: Drives): Operation[] {
  const get = async (request: S3Request): Promise<S3Response> => {
    const bucket = await store.bucket(request.caller, request.bucket);
    await bucket.vfs.access(bucket.ino, mayExecute, bucket.caller);
    const stored = await encryptionSetting.read(bucket);
    // A tool must not conclude from an outage that its setting is gone.
    if (drives.encryption === "unknown" && stored !== null) throw notEncrypted("unknown", "");
    if (drives.encryption !== "encrypted") {
      const message = "The bucket has no encryption, because not all drives are encrypted; `cfs admin encryption status` shows them.";
      throw new S3Error("ServerSideEncryptionConfigurationNotFoundError", message);
    }
    if (stored !== null) return { headers: { "content-type": "application/xml" }, body: stored.text };
    return xmlResponse(root, {
      Rule: { ApplyServerSideEncryptionByDefault: { SSEAlgorithm: encryptionAlgorithm }, BucketKeyEnabled: false },
    });
  };
  const put = async (request: S3Request): Promise<S3Response> => {
    const bucket = await ownBucket(store, request);
    const text = await settingTextOf(request);
    encryptionSetting.parse(text);
    await mustBeEncrypted(drives, "leave the bucket without encryption");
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

function refuseOtherKeys({ headers }: S3Request): void {
  for (const [name, value] of headers) {
    if (!ownKeyPrefixes.some((prefix) => name.startsWith(prefix))) continue;
    if (name !== bucketKeyHeader || value.toLowerCase() !== "false") throw otherKeys(name);
  }
}

export function encryptionInterceptor(store: Store, drives: Drives): Interceptor {
  const checkWrite = async (request: S3Request): Promise<void> => {
    const algorithm = request.headers.get(encryptionHeader);
    if (algorithm !== undefined) {
      mustBeOwnAlgorithm(algorithm);
      return mustBeEncrypted(drives, `send the request without ${encryptionHeader}`);
    }
    // A bucket can bring its setting to a plain cluster. A server with a key writes nothing plain.
    if (drives.encryption !== "plain") return;
    if ((await encryptionSetting.read(await store.bucket(request.caller, request.bucket))) !== null)
      throw notEncrypted("plain", "remove the encryption that this bucket demands, with DeleteBucketEncryption");
  };
  const checked: Interceptor["intercept"] = async (request, next) => {
    refuseOtherKeys(request);
    if (writes.includes(request.operation)) await checkWrite(request);
    if (drives.encryption !== "encrypted") return next(request);
    // A slow answer sends its headers before it is complete.
    request.responseHeaders[encryptionHeader] = encryptionAlgorithm;
    return next(request);
  };
  const headers: Partial<Record<OperationName, readonly string[]>> = {};
  for (const name of reads) headers[name] = ownKeyPrefixes;
  for (const name of writes) headers[name] = [encryptionHeader, ...ownKeyPrefixes];
  return { headers, intercept: (request, next) => (request.operation in headers ? checked(request, next) : next(request)) };
}
