/** Objects by key: one port, with S3, a directory and memory behind it. */
export { Breaker } from "./breaker.ts";
export { DirectoryStore } from "./directory-store.ts";
export { MemoryStore } from "./memory-store.ts";
export type { ByteRange, ListedObject, ObjectStore } from "./object-store.ts";
export { statusOf } from "./s3-error.ts";
export { bodyOf, md5Of, S3Store } from "./s3-store.ts";
export type { S3StoreOptions } from "./s3-store.ts";
