/**
 * Which request is which operation of the S3 API.
 *
 * Invariant: a request with a subresource never falls through to the operation without one. So a
 * `PUT /bucket/key?unknown` stores no object, and a `DELETE /bucket?website` removes no bucket.
 */
import { S3Error } from "./s3-error.ts";

export type Level = "service" | "bucket" | "object";

export interface Route {
  readonly method: "GET" | "HEAD" | "PUT" | "POST" | "DELETE" | "OPTIONS";
  readonly level: Level;
  /** What a bucket policy calls it, without `s3:` and for a request without a version. */
  readonly action: string;
  /** The query parameter that selects it. */
  readonly subresource: string | null;
  /** The other query parameters that it has. */
  readonly query: readonly string[];
  /** It has the header x-amz-copy-source. */
  readonly isCopy: boolean;
}

function route(method: Route["method"], level: Level, subresource: string | null, action: string, query: readonly string[] = []): Route {
  return { method, level, subresource, action, query, isCopy: false };
}

const version = ["versionId"];
const listing = ["prefix", "delimiter", "encoding-type"];
const overrides = ["cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"];
const reading = [...version, "partNumber", ...overrides.map((name) => `response-${name}`)];

type BucketSetting = "Cors" | "Encryption" | "Policy" | "Tagging";
type ObjectSetting = "Acl" | "LegalHold" | "Retention" | "Tagging";

export type OperationName =
  | `${"Get" | "Put" | "Delete"}Bucket${BucketSetting}`
  | `${"Get" | "Put"}Bucket${"Acl" | "LifecycleConfiguration" | "NotificationConfiguration" | "Versioning"}`
  | `${"Get" | "Put"}Object${ObjectSetting | "LockConfiguration"}`
  | `${"Get" | "Put" | "Delete"}${"PublicAccessBlock" | "BucketOwnershipControls"}`
  | `GetBucket${"Location" | "PolicyStatus"}`
  | `${"Get" | "Put"}Bucket${"AccelerateConfiguration" | "Logging" | "RequestPayment"}`
  | `${"Get" | "Delete"}Bucket${"Replication" | "Website"}`
  | `ListBucket${"Analytics" | "IntelligentTiering" | "Inventory" | "Metrics"}Configurations`
  | `${"Create" | "Head" | "Delete"}Bucket`
  | `${"Put" | "Post" | "Copy" | "Get" | "Head" | "Delete"}Object`
  | `${"Create" | "Complete" | "Abort"}MultipartUpload`
  | `List${"Buckets" | "Objects" | "ObjectsV2" | "ObjectVersions" | "MultipartUploads" | "Parts"}`
  | "DeleteBucketLifecycle"
  | "DeleteObjects"
  | "DeleteObjectTagging"
  | "GetObjectAttributes"
  | "UploadPart"
  | "UploadPartCopy"
  | "Preflight";

export const routes: Readonly<Record<OperationName, Route>> = {
  ListBuckets: route("GET", "service", null, "ListAllMyBuckets", ["prefix", "max-buckets", "continuation-token", "bucket-region"]),
  CreateBucket: route("PUT", "bucket", null, "CreateBucket"),
  HeadBucket: route("HEAD", "bucket", null, "ListBucket"),
  DeleteBucket: route("DELETE", "bucket", null, "DeleteBucket"),
  GetBucketLocation: route("GET", "bucket", "location", "GetBucketLocation"),
  GetBucketEncryption: route("GET", "bucket", "encryption", "GetEncryptionConfiguration"),
  PutBucketEncryption: route("PUT", "bucket", "encryption", "PutEncryptionConfiguration"),
  DeleteBucketEncryption: route("DELETE", "bucket", "encryption", "PutEncryptionConfiguration"),
  GetBucketRequestPayment: route("GET", "bucket", "requestPayment", "GetBucketRequestPayment"),
  PutBucketRequestPayment: route("PUT", "bucket", "requestPayment", "PutBucketRequestPayment"),
  GetBucketWebsite: route("GET", "bucket", "website", "GetBucketWebsite"),
  DeleteBucketWebsite: route("DELETE", "bucket", "website", "DeleteBucketWebsite"),
  GetBucketReplication: route("GET", "bucket", "replication", "GetReplicationConfiguration"),
  DeleteBucketReplication: route("DELETE", "bucket", "replication", "PutReplicationConfiguration"),
  GetBucketLogging: route("GET", "bucket", "logging", "GetBucketLogging"),
  PutBucketLogging: route("PUT", "bucket", "logging", "PutBucketLogging"),
  GetBucketAccelerateConfiguration: route("GET", "bucket", "accelerate", "GetAccelerateConfiguration"),
  PutBucketAccelerateConfiguration: route("PUT", "bucket", "accelerate", "PutAccelerateConfiguration"),
  ListBucketAnalyticsConfigurations: route("GET", "bucket", "analytics", "GetAnalyticsConfiguration"),
  ListBucketIntelligentTieringConfigurations: route("GET", "bucket", "intelligent-tiering", "GetIntelligentTieringConfiguration"),
  ListBucketInventoryConfigurations: route("GET", "bucket", "inventory", "GetInventoryConfiguration"),
  ListBucketMetricsConfigurations: route("GET", "bucket", "metrics", "GetMetricsConfiguration"),
  GetBucketTagging: route("GET", "bucket", "tagging", "GetBucketTagging"),
  PutBucketTagging: route("PUT", "bucket", "tagging", "PutBucketTagging"),
  DeleteBucketTagging: route("DELETE", "bucket", "tagging", "PutBucketTagging"),
  GetBucketVersioning: route("GET", "bucket", "versioning", "GetBucketVersioning"),
  PutBucketVersioning: route("PUT", "bucket", "versioning", "PutBucketVersioning"),
  GetObjectLockConfiguration: route("GET", "bucket", "object-lock", "GetBucketObjectLockConfiguration"),
  PutObjectLockConfiguration: route("PUT", "bucket", "object-lock", "PutBucketObjectLockConfiguration"),
  GetBucketLifecycleConfiguration: route("GET", "bucket", "lifecycle", "GetLifecycleConfiguration"),
  PutBucketLifecycleConfiguration: route("PUT", "bucket", "lifecycle", "PutLifecycleConfiguration"),
  DeleteBucketLifecycle: route("DELETE", "bucket", "lifecycle", "PutLifecycleConfiguration"),
  GetBucketCors: route("GET", "bucket", "cors", "GetBucketCORS"),
  PutBucketCors: route("PUT", "bucket", "cors", "PutBucketCORS"),
  DeleteBucketCors: route("DELETE", "bucket", "cors", "PutBucketCORS"),
  GetBucketAcl: route("GET", "bucket", "acl", "GetBucketAcl"),
  PutBucketAcl: route("PUT", "bucket", "acl", "PutBucketAcl"),
  GetBucketPolicy: route("GET", "bucket", "policy", "GetBucketPolicy"),
  PutBucketPolicy: route("PUT", "bucket", "policy", "PutBucketPolicy"),
  DeleteBucketPolicy: route("DELETE", "bucket", "policy", "DeleteBucketPolicy"),
  GetBucketPolicyStatus: route("GET", "bucket", "policyStatus", "GetBucketPolicyStatus"),
  GetPublicAccessBlock: route("GET", "bucket", "publicAccessBlock", "GetBucketPublicAccessBlock"),
  PutPublicAccessBlock: route("PUT", "bucket", "publicAccessBlock", "PutBucketPublicAccessBlock"),
  DeletePublicAccessBlock: route("DELETE", "bucket", "publicAccessBlock", "PutBucketPublicAccessBlock"),
  GetBucketOwnershipControls: route("GET", "bucket", "ownershipControls", "GetBucketOwnershipControls"),
  PutBucketOwnershipControls: route("PUT", "bucket", "ownershipControls", "PutBucketOwnershipControls"),
  DeleteBucketOwnershipControls: route("DELETE", "bucket", "ownershipControls", "PutBucketOwnershipControls"),
  GetBucketNotificationConfiguration: route("GET", "bucket", "notification", "GetBucketNotification"),
  PutBucketNotificationConfiguration: route("PUT", "bucket", "notification", "PutBucketNotification"),
  ListObjects: route("GET", "bucket", null, "ListBucket", [...listing, "max-keys", "marker", "fetch-owner"]),
  ListObjectsV2: route("GET", "bucket", "list-type", "ListBucket", [
    ...listing,
    "max-keys",
    "continuation-token",
    "start-after",
    "fetch-owner",
  ]),
  ListObjectVersions: route("GET", "bucket", "versions", "ListBucketVersions", [...listing, "max-keys", "key-marker", "version-id-marker"]),
  ListMultipartUploads: route("GET", "bucket", "uploads", "ListBucketMultipartUploads", [
    ...listing,
    "max-uploads",
    "key-marker",
    "upload-id-marker",
  ]),
  DeleteObjects: route("POST", "bucket", "delete", "DeleteObject"),
  PostObject: route("POST", "bucket", null, "PutObject"),
  PutObject: route("PUT", "object", null, "PutObject"),
  CopyObject: { ...route("PUT", "object", null, "PutObject"), isCopy: true },
  GetObject: route("GET", "object", null, "GetObject", reading),
  HeadObject: route("HEAD", "object", null, "GetObject", reading),
  DeleteObject: route("DELETE", "object", null, "DeleteObject", version),
  GetObjectAttributes: route("GET", "object", "attributes", "GetObject", version),
  GetObjectTagging: route("GET", "object", "tagging", "GetObjectTagging", version),
  PutObjectTagging: route("PUT", "object", "tagging", "PutObjectTagging", version),
  DeleteObjectTagging: route("DELETE", "object", "tagging", "DeleteObjectTagging", version),
  GetObjectAcl: route("GET", "object", "acl", "GetObjectAcl", version),
  PutObjectAcl: route("PUT", "object", "acl", "PutObjectAcl", version),
  GetObjectRetention: route("GET", "object", "retention", "GetObjectRetention", version),
  PutObjectRetention: route("PUT", "object", "retention", "PutObjectRetention", version),
  GetObjectLegalHold: route("GET", "object", "legal-hold", "GetObjectLegalHold", version),
  PutObjectLegalHold: route("PUT", "object", "legal-hold", "PutObjectLegalHold", version),
  CreateMultipartUpload: route("POST", "object", "uploads", "PutObject"),
  UploadPart: route("PUT", "object", "uploadId", "PutObject", ["partNumber"]),
  UploadPartCopy: { ...route("PUT", "object", "uploadId", "PutObject", ["partNumber"]), isCopy: true },
  CompleteMultipartUpload: route("POST", "object", "uploadId", "PutObject"),
  AbortMultipartUpload: route("DELETE", "object", "uploadId", "AbortMultipartUpload"),
  ListParts: route("GET", "object", "uploadId", "ListMultipartUploadParts", ["max-parts", "part-number-marker", "encoding-type"]),
  Preflight: route("OPTIONS", "bucket", null, ""),
};

const namedRoutes = Object.entries(routes) as [OperationName, Route][];
const routesByPlace = Map.groupBy(namedRoutes, ([, { method, level }]) => `${method} ${level}`);
const knownParameters = new Set(namedRoutes.flatMap(([, { subresource, query }]) => [subresource, ...query]));

/** AWS reserves names with `x-` for signatures and for notes of the client. */
function isNote(name: string): boolean {
  return name.startsWith("x-") || name.startsWith("X-");
}

export function operationOf(method: string, level: Level, query: ReadonlyMap<string, string>, isCopy: boolean): OperationName {
  // A browser asks about the URL of the request that it wants to send, whichever that is.
  if (method === "OPTIONS" && level !== "service") return "Preflight";
  const candidates = routesByPlace.get(`${method} ${level}`);
  if (candidates === undefined) throw new S3Error("MethodNotAllowed", `The method ${method} is not allowed on this resource.`);
  const fitting = candidates.filter(([, each]) => each.isCopy === (isCopy && method === "PUT" && level === "object"));
  const [name, found] =
    fitting.find(([, { subresource }]) => subresource !== null && query.has(subresource)) ??
    fitting.find(([, { subresource }]) => subresource === null) ??
    [];
  for (const [parameter, value] of query) {
    if (parameter === found?.subresource || found?.query.includes(parameter) === true || isNote(parameter)) continue;
    // Web pages add parameters such as `?v=3` to get past caches. A subresource has no value.
    if ((name === "GetObject" || name === "HeadObject") && value !== "" && !knownParameters.has(parameter)) continue;
    throw new S3Error("NotImplemented", `The gateway does not implement ${method} with the query parameter "${parameter}" here.`);
  }
  if (name === undefined) throw new S3Error("MethodNotAllowed", `The method ${method} is not allowed on this resource.`);
  return name;
}
