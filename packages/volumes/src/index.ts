/** Block volumes with snapshots, clones and fencing, on four back ends. */
export { blockBytes } from "./backend.ts";
export type { Backend, Disk, Extent } from "./backend.ts";
export { ClusterBackend } from "./cluster/cluster-backend.ts";
export { Exports } from "./exports.ts";
export type { OpenExport } from "./exports.ts";
export { FileChunks } from "./local/file-chunks.ts";
export { LocalBackend } from "./local/local-backend.ts";
export { MemoryChunks } from "./local/memory-chunks.ts";
export { S3Chunks } from "./s3/s3-chunks.ts";
export { VolumeEvents } from "./volume-events.ts";
export { Volumes } from "./volumes.ts";
export type { VolumeInfo } from "./volumes.ts";
