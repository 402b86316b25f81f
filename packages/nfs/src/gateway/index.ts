/** The composition root of `cfs gateway nfs`. No other command loads it. */
export type { GatewayConfig, ShareConfig, StoreConfig, StoredSource } from "./gateway-config.ts";
export { askGateway } from "./gateway-control.ts";
export type { GatewayReport } from "./gateway-control.ts";
export { checkPlaces, startNfsGateway } from "./nfs-gateway.ts";
export type { NfsGateway, ServedShare } from "./nfs-gateway.ts";
export { checkKerberos } from "../kerberos/kerberos-config.ts";
export { exitAfter } from "@cfs/native";
export { version as nfsPackFormat } from "../store/pack-format.ts";
export { version as nfsLogFormat } from "../store/log-format.ts";
export { version as nfsMetadataFormat } from "../store/batch-format.ts";
export { version as nfsOfferFormat } from "../v4/gateway-offer.ts";
export { reservationFormat as nfsReservationFormat } from "@cfs/session";
