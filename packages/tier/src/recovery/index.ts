/** What a server needs to start from a bucket. */
export { Evictor } from "../data/evictor.ts";
export { FetchCache } from "../data/fetch-cache.ts";
export { Inventory } from "../data/inventory.ts";
export { Uploader } from "../data/uploader.ts";
export { beginPhase, newProgress } from "../job.ts";
export type { Job } from "../job.ts";
export { becomeOwner, checkBucket, openBucket } from "../open-bucket.ts";
export type { MachineParts } from "../open-bucket.ts";
export { encodeStamps } from "../ownership.ts";
export type { Stamp } from "../ownership.ts";
export { TierContext } from "../tier-context.ts";
export { findGaps } from "./gaps.ts";
export { filesWithGaps } from "./missing-files.ts";
export type { MissingFile } from "./missing-files.ts";
export { LoadedSnapshots } from "./loaded-snapshots.ts";
export { SetLoader, smallCaches } from "./set-loader.ts";
export { setReads } from "./set-reads.ts";
export { recordPages } from "./record-pages.ts";
