/** Directories that show a bucket, with the cluster as their cache. */
export { originHandlers } from "./origin-handlers.ts";
export { OriginHost } from "./origin-host.ts";
export { overlaps } from "./settings.ts";
