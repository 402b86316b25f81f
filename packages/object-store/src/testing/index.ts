/** Test equipment: a real S3 server. */
export { S3Server } from "./s3-server.ts";
