/**
 * The simulator: an engine for any cluster, and the families of runs that try to break consensus
 * and membership.
 */
export { SimClock } from "./engine/sim-clock.ts";
export { SimDisk } from "./engine/sim-disk.ts";
export { SimNetwork } from "./engine/sim-network.ts";
export { SimProcess } from "./engine/sim-process.ts";
export { SimRandom } from "./engine/sim-random.ts";
export { Simulation } from "./engine/simulation.ts";
export { Trace } from "./engine/trace.ts";
export type { Family, RunOutcome } from "./family.ts";
export { families, familyOf } from "./families.ts";
export { LockWatch } from "./mount/lock-watch.ts";
export type { SeenLock } from "./mount/lock-watch.ts";
export { judgeMounts } from "./mount/mount-history.ts";
export { mountModel } from "./mount/mount-model.ts";
export type { Input as MountInput, Output as MountOutput } from "./mount/mount-model.ts";
export { pairName, pairTable, services } from "./services/service-list.ts";
export { promiseOf, SafetyViolation } from "./violation.ts";
export type { SimSite } from "./sites/sim-site.ts";
export { script, SiteBed } from "./sites/site-bed.ts";
export type { SiteWork } from "./sites/site-bed.ts";
