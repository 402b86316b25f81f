/** A connection to a cluster, as a `Vfs`: what a mount and every gateway are built on. */
export { chooseCertificate, isOfOtherCluster, noCertificateFits } from "./choose-certificate.ts";
export { enrolMachine } from "./enrol-machine.ts";
export { OwnCertificate } from "./own-certificate.ts";
export type { SessionTroubles } from "./session-troubles.ts";
export { connectGateway, connectVfs } from "./connected-vfs.ts";
export type { ConnectedVfs } from "./connected-vfs.ts";
export { DirectWrites } from "./direct/direct-writes.ts";
export { troublesOf } from "./session-troubles.ts";
export { clonePath, gatherPath, restoreSnapshot } from "./tree-copies.ts";
export type { ApplyProgress, ApplyResult } from "@cfs/vfs";
export { addSessionMetrics } from "./session-metrics.ts";
export { linesOfPage } from "@cfs/session";
export type { FeedLine, FeedPage, WatchEvent } from "@cfs/session";
export { enrolByTicket } from "./trade-ticket.ts";
export { keepChangesIn, openChangesFile } from "./kept-files.ts";
export type { Keeping } from "./kept-files.ts";
export type { Supervised } from "./resumed-session.ts";
