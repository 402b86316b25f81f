/** @cfs/rpc: the hot stream, unary gRPC, and the transport that tests use. */
export { NetworkTransport } from "./network-transport.ts";
export { TransportChoice, transportModes } from "./transport-choice.ts";
export type { ConnectionReport, TransportMode, TransportOptions, TransportUse } from "./transport-choice.ts";
export { discardConnection, firstToConnect } from "./first-to-connect.ts";
export { Relay } from "./relay.ts";
export type { RelayReport } from "./relay.ts";
export type { Detour } from "./route.ts";
export { Routes } from "./routes.ts";
export { limits } from "./limits.ts";
export { RpcServer } from "./rpc-server.ts";
export type { Route } from "./rpc-server.ts";
export { addressOf, addressText, serverText, streamServices } from "./transport.ts";
export type {
  Address,
  Connection,
  Frame,
  Listener,
  OnConnection,
  PayloadPool,
  ReceivedFrame,
  ServerAddress,
  StreamService,
  Transport,
} from "./transport.ts";
export { clusterSecurity, datesOf, enrol, renew, tokenSecurity } from "./enrolment.ts";
export type { EnrolOptions, NewCertificate } from "./enrolment.ts";
export type { ClientSecurity, Credentials, KnownPeer, ServerSecurity } from "./security.ts";
export type { PeerIdentity } from "@cfs/trust";
export { trustService } from "./trust-service.ts";
export type {
  AuditReply,
  AuthorityListReply,
  AuthorityRotateRequest,
  CertificateReply,
  EnrolmentRecord,
  Token,
  TokenCreateReply,
  TokenCreateRequest,
  TrustService,
  WireRole,
} from "./trust-service.ts";
export { maintenanceService } from "./maintenance-service.ts";
export type { DriveErrors, MaintenanceService, RebuildRequest, ReportReply, ReportRequest } from "./maintenance-service.ts";
export { adminService } from "./admin-service.ts";
export type {
  AdminService,
  Drive,
  DriveListReply,
  DriveReply,
  DriveState,
  FsckProgress,
  FsckRequest,
  Node,
  NodeJoinReply,
  NodeJoinRequest,
  NodeListReply,
  NodeRole,
  NodeState,
  ScrubProgress,
  ScrubRequest,
  ShutdownReply,
  StatusReply,
} from "./admin-service.ts";
export type { Client, ClientEvictReply, ClientListReply, Wait } from "./client-messages.ts";
export { MemoryTransport } from "./memory-transport.ts";
export { localConnectName } from "./local-socket.ts";
export { pidSpace } from "./pid-space.ts";
export type { CallContext, Handlers, ServerStreamMethod, UnaryMethod } from "./service.ts";
export type { JsonObject } from "./struct-json.ts";
export { UnaryClient } from "./unary-client.ts";
export { serveUnary } from "./unary-server.ts";
export type { TierProgress, TierReply, TierSetRequest, TierStatus } from "./tier-messages.ts";
