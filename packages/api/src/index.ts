/** The gRPC services of a cluster, with their messages. */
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
  NodeListReply,
  NodeRole,
  ScrubProgress,
  ScrubRequest,
  ShutdownReply,
  StatusReply,
} from "./admin-service.ts";
export type { Client, ClientEvictReply, ClientListReply, Wait } from "./client-messages.ts";
export { datesOf, enrol, renew } from "./enrolment.ts";
export type { EnrolOptions, NewCertificate } from "./enrolment.ts";
export { maintenanceService } from "./maintenance-service.ts";
export type { DriveErrors, MaintenanceService, RebuildRequest, ReportReply, ReportRequest } from "./maintenance-service.ts";
export type { TierProgress, TierReply, TierSetRequest, TierStatus } from "./tier-messages.ts";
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
export type { WorkerListReply, WorkerReport } from "./worker-messages.ts";
