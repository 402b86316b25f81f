/** What a server checks before it starts a gateway. This loads no other part of the gateway. */
export { isNewBucketName } from "../buckets/bucket-name.ts";
export { readTlsFiles } from "./tls-files.ts";
