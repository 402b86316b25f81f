/** What the servers need to manage buckets and move files without a gateway. */
export { isBucketName } from "../store/store.ts";
export { changeBucket } from "./change-bucket.ts";
export type { BucketChange } from "./change-bucket.ts";
export { FileMover } from "./file-mover.ts";
export type { FilePlace } from "./file-mover.ts";
export { storedSettings } from "./main-settings.ts";
export type { Sender } from "./upload.ts";
