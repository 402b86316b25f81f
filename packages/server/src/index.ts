/** A storage node: the engine, its admin service, and the composition root of `cfs server`. */
export type { NodeDetails } from "./admin/details.ts";
export type { Health, HealthLevel } from "./admin/health.ts";
export { endAnyway, endStopped } from "./end-anyway.ts";
export { startServer } from "./main.ts";
export type { RunningServer, ServerOptions } from "./main.ts";
export { areDrivesThere } from "./missing-drives.ts";
export { reportNotRunning } from "./not-running.ts";
export { planCluster } from "./plan/cluster-plan.ts";
export type { ClusterPlan, DriveGroup } from "./plan/cluster-plan.ts";
export type { Rebuild } from "./plan/rebuild-time.ts";
export { serverFormats } from "./formats.ts";
export { checkDrive, diskAccess, greetBucket } from "./checks.ts";
export { connectionsOfThisProcess } from "./process-limits.ts";
export { readSecrets } from "./trust/authority-secret.ts";
export { mustNotBeOfCluster } from "./cluster-note.ts";
export type { AddressReply, IssuersReply, LoginStart, MeReply, Refusal, SignInReply, SpareLink } from "./dashboard/contract.ts";
export { kernelClassOf } from "@cfs/drives";
export { driveTextReader } from "@cfs/storage";
