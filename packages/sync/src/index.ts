/** Makes one tree equal to another: directories, mounts and buckets. */
export { paceOf } from "./bandwidth.ts";
export { bucketSide } from "./bucket/bucket-side.ts";
export { parseExclusions, rulesOfList } from "./exclusions.ts";
export type { Side } from "./folder.ts";
export type { Lister } from "./local/listed-folder.ts";
export type { Shortcut } from "./local/local-folder.ts";
export { LocalSide } from "./local/local-side.ts";
export type { SyncOptions, SyncResult } from "./run.ts";
export { measure, sync } from "./sync.ts";
