/** What the servers need to list and change buckets for an administrator, without a gateway. */
export { isBucketName } from "../store/store.ts";
export { changeBucket } from "./change-bucket.ts";
export type { BucketChange } from "./change-bucket.ts";
export { storedSettings } from "./main-settings.ts";
