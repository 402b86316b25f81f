/** Who needs a lease next. Only speed depends on this package; its README lists the guesses. */
export { runAside } from "./aside.ts";
export { DirectoryShares } from "./directory-shares.ts";
export { FileShares } from "./file-shares.ts";
export { IdleLeases } from "./idle-leases.ts";
export { PlanDemand } from "./plan-demand.ts";
export { DirectoryPrefetch } from "./prefetch.ts";
export type { PrefetchParts } from "./prefetch.ts";
export { pauseMs } from "./runs.ts";
export { SharedDirectories } from "./shared-directories.ts";
export { SharedFiles } from "./shared-files.ts";
export { guesses } from "./switch.ts";
export { steadyMs, Turns } from "./turns.ts";
export { WriteAhead } from "./write-ahead.ts";
