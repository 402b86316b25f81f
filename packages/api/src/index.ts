/** The gRPC services of a cluster, with their messages. */
export { datesOf, enrol, renew } from "./enrolment.ts";
export type { EnrolOptions, NewCertificate } from "./enrolment.ts";
export type * from "./generated/messages.ts";
// @cfs/namespace and @cfs/trust have types with the names of these two.
export type { Enrolment as EnrolmentRecord, Role as WireRole } from "./generated/messages.ts";
export { adminService, dashboardService, maintenanceService, trustService } from "./services.ts";
export { mayFailOf, verdictOf } from "./verdict.ts";
