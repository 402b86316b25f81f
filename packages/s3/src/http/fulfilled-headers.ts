/**
 * Headers that ask for what the gateway does anyway, so that no operation has to read them. With
 * any other value or operation they are refused, as unknown headers are.
 */
import type { OperationName } from "./routes.ts";

interface Fulfilled {
  readonly value: RegExp;
  /** Null for all. */
  readonly operations: readonly OperationName[] | null;
}

const reads: readonly OperationName[] = ["GetObject", "HeadObject"];
const listings: readonly OperationName[] = ["ListObjects", "ListObjectsV2", "ListObjectVersions"];
/** Some clients repeat the headers of CreateMultipartUpload in these. */
export const laterSteps: readonly OperationName[] = ["UploadPart", "UploadPartCopy", "CompleteMultipartUpload"];

const fulfilledHeaders: readonly (readonly [name: string, Fulfilled])[] = [
  // No object is archived, so none has such a status.
  ["x-amz-optional-object-attributes", { value: /^RestoreStatus$/, operations: listings }],
  ["x-amz-storage-class", { value: /^STANDARD$/, operations: null }],
  // A bucket key saves calls to a KMS, and the gateway makes none.
  ["x-amz-server-side-encryption-bucket-key-enabled", { value: /^(true|false)$/i, operations: null }],
  ["x-amz-bypass-governance-retention", { value: /^false$/i, operations: null }],
  // The owner can always replace the policy.
  ["x-amz-confirm-remove-self-bucket-access", { value: /^false$/i, operations: ["PutBucketPolicy"] }],
  // Object lock needs no token here.
  ["x-amz-bucket-object-lock-token", { value: /./, operations: ["PutObjectLockConfiguration", "PutBucketVersioning"] }],
  ["x-amz-bucket-namespace", { value: /^global$/, operations: ["CreateBucket"] }],
  // An upload has no source whose labels it could keep.
  ["x-amz-metadata-directive", { value: /^REPLACE$/, operations: ["PutObject", "CreateMultipartUpload"] }],
  ["x-amz-tagging-directive", { value: /^REPLACE$/, operations: ["PutObject", "CreateMultipartUpload"] }],
  // Clients with a setting for the ACL send it with each request. These values grant nothing.
  [
    "x-amz-acl",
    { value: /^(private|bucket-owner-(read|full-control))$/, operations: [...reads, ...listings, ...laterSteps, "DeleteObject"] },
  ],
  // The server reads it with the claims about the body.
  ["x-amz-checksum-algorithm", { value: /./, operations: ["PutObject", "UploadPart"] }],
  // A body in one piece always has a checksum of the whole.
  ["x-amz-checksum-type", { value: /^FULL_OBJECT$/i, operations: ["PutObject"] }],
  // The start of an upload has chosen the type, and a part is the same in both.
  ["x-amz-checksum-type", { value: /^(FULL_OBJECT|COMPOSITE)$/i, operations: ["UploadPart"] }],
  // These answers have the checksums in any case.
  ["x-amz-checksum-mode", { value: /^ENABLED$/i, operations: ["PutObject", "CopyObject", "GetObjectAttributes", ...laterSteps] }],
];

export function isFulfilled(operation: OperationName, name: string, value: string): boolean {
  const fits = (fulfilled: Fulfilled): boolean => fulfilled.value.test(value) && (fulfilled.operations?.includes(operation) ?? true);
  return fulfilledHeaders.some(([known, fulfilled]) => known === name && fits(fulfilled));
}
