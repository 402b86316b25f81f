/** Test equipment: two real S3 servers, and a proxy that misbehaves. */
export { S3Server } from "./s3-server.ts";
export { FaultyProxy, proxyFaults } from "./faulty-proxy.ts";
export { MotoServer } from "./moto-server.ts";
