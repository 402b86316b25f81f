/** Directories that show a bucket, with the cluster as their cache. */
export type { BucketWrites, Condition, ObjectVersion, OriginBucket, RequestCounts, Upload, UploadInParts } from "./bucket.ts";
export type { KeyPage } from "./keys.ts";
export { originHandlers } from "./origin-handlers.ts";
export { OriginHost } from "./origin-host.ts";
export { overlaps } from "./settings.ts";
export type { BucketAccess } from "./settings.ts";
