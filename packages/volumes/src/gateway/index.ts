/** The composition root of `cfs gateway nbd` and `cfs volume`. */
export type { CallVerb } from "../api/verbs.ts";
export type { VolumeInfo } from "../volumes.ts";
export { openVolumes } from "./backends.ts";
export type { StoreChoice } from "./backends.ts";
export type { Endpoint } from "./listen.ts";
export { startNbdGateway } from "./nbd-gateway.ts";
export { clusterTls, directoryTls, writeClientFiles } from "./nbd-tls.ts";
export { exportVolume, importVolume } from "./transfer.ts";
export type { TransferOptions } from "./transfer.ts";
export { reachVolumes } from "./volume-access.ts";
export { recordFormat } from "../volume-record.ts";
export { format as directoryFormat } from "./volume-directory.ts";
export { manifestFormat } from "../s3/bucket.ts";
export { logFormat } from "../local/write-ahead-log.ts";
