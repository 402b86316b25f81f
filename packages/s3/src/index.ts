/** The S3 gateway: buckets and objects on the files of a `Vfs`. */
export type { AccessKey, KeyRing } from "./auth/caller.ts";
export type { Operation, S3Request, S3Response } from "./http/operation.ts";
export { S3Error } from "./http/s3-error.ts";
export { S3Server } from "./http/s3-server.ts";
export { s3Service } from "./operations.ts";
