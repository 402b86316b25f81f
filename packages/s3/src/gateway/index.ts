/** The program that serves the S3 API from a cluster. */
export { decryptFile } from "./decrypt-file.ts";
export type { FirstUse } from "./first-use.ts";
export { startS3Gateway } from "./s3-gateway.ts";
export type { S3Gateway, S3GatewayConfig } from "./s3-gateway.ts";
export { encryptedVersion as encryptedS3RecordFormat, storedVersion as s3RecordFormat } from "../store/xattrs.ts";
