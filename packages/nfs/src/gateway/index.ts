/** The composition root of `cfs gateway nfs`. No other command loads it. */
export type { GatewayConfig, ShareConfig, StoreConfig } from "./gateway-config.ts";
export { askGateway } from "./gateway-control.ts";
export type { GatewayReport } from "./gateway-control.ts";
export { checkPlaces, startNfsGateway } from "./nfs-gateway.ts";
export type { NfsGateway, ServedShare } from "./nfs-gateway.ts";
export { exitAfter } from "@cfs/native";
