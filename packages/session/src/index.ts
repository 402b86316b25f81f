/** The protocol between a mount and its server: messages, leases, locks. */
export { decodeServerMessage, encodeServerMessage } from "./format/server-format.ts";
export { decodeClientMessage, encodeClientMessage, sessionVersion } from "./format/session-format.ts";
export type { ClientMessage, Request } from "./format/session-format.ts";
export type { LockRequest } from "./locks/lock-table.ts";
export {
  blockRequestsMax,
  decodeBlocksReply,
  decodeBlocksRequest,
  decodePushedName,
  encodeBlocksReply,
  encodeBlocksRequest,
  encodePushedName,
} from "./format/blocks-format.ts";
export type { BlocksRequest, PushedName } from "./format/blocks-format.ts";
export type {
  OpenBlocks,
  PackedPiece,
  PlannedFile,
  PlannedPlace,
  PlannedSegment,
  PlanPiece,
  PlanStride,
  StoredPiece,
} from "./format/plan-format.ts";
export { groupThresholds } from "./writes/write-group.ts";
export type { GroupThresholds } from "./writes/write-group.ts";
export { allottedBytesMax, streamBytesMax } from "./format/allotment-format.ts";
export type { Allotment } from "./format/allotment-format.ts";
export { version as keptChangesFormat } from "./client/kept-header.ts";
export { linesOfPage } from "./format/feed-lines.ts";
export type { FeedLine } from "./format/feed-lines.ts";
export type { FeedPage, WatchEvent } from "@cfs/namespace";
export {
  decodeReservation,
  encodeReservation,
  reservationPrefix,
  reservedFilesMax,
  version as reservationFormat,
} from "./format/reservation-format.ts";
export type { Reservation } from "./format/reservation-format.ts";
export type { GatewayCard } from "./format/front-report-format.ts";
