/**
 * A pool: whole files on ordinary drives of one machine, with live parity. This is what commands
 * use.
 */
export { readConfig } from "./config.ts";
export type { Config } from "./config.ts";
export { ask, askRunning, defaultLogPath, startWorker } from "./control/client.ts";
export { createPool, drivePath } from "./control/create.ts";
export type { Answer, Report } from "./control/messages.ts";
export { listPoolMounts, mountPool, unmountPool } from "./control/mounts.ts";
export type { JobResult } from "./jobs/job.ts";
export type { JobRequest } from "./jobs/jobs.ts";
export { poolNoticeCalls } from "./notices/pool-book.ts";
export type { PoolNoticeCalls } from "./notices/pool-book.ts";
export { fromSystem } from "./refusal.ts";
export type { PoolStatus } from "./status.ts";
export { labelFormat } from "./drives/label.ts";
export { redoFormat } from "./parity/redo-format.ts";
export { contentFormat } from "./catalog/content-file.ts";
