/** Test equipment: two real S3 servers, a computed bucket, and a proxy that misbehaves. */
export { S3Server } from "./s3-server.ts";
export { FaultyProxy, proxyFaults } from "./faulty-proxy.ts";
export { computedBytes, MockBucket } from "./mock-bucket.ts";
export type { MockFault, MockRequest } from "./mock-bucket.ts";
export { MotoServer } from "./moto-server.ts";
