/** The composition root of `cfs gateway nbd` and `cfs volume`. */
export type { CallVerb } from "@cfs/gateways/volume-api";
export type { VolumeInfo } from "@cfs/volumes";
export type { StoreChoice } from "./backends.ts";
export type { Endpoint } from "./listen.ts";
export { startNbdGateway } from "./nbd-gateway.ts";
export { clusterTls, directoryTls, writeClientFiles } from "./nbd-tls.ts";
export { exportVolume, importVolume } from "./transfer.ts";
export type { TransferOptions } from "./transfer.ts";
export { reachVolumes } from "./volume-access.ts";
