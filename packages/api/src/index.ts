/** The gRPC services of a cluster, with their messages. */
export { adminCalls, nodeCalls } from "./calls/admin-calls.ts";
export { quickMs, slowMs } from "./calls/definition.ts";
export type { AdminCall, Audited, Managed, Scope } from "./calls/definition.ts";
export { loginCalls } from "./calls/login-calls.ts";
export { accessByMethod, dashboardCalls, trustCalls } from "./calls/service-calls.ts";
export { serviceClient } from "./calls/service-client.ts";
export type { ServiceClient } from "./calls/service-client.ts";
export { enrol, firstAnswer, renew } from "./enrolment.ts";
export type { EnrolOptions, NewCertificate } from "./enrolment.ts";
export type * from "./generated/messages.ts";
// @cfs/namespace and @cfs/trust have types with the names of these two.
export type { Enrolment as EnrolmentRecord, Role as WireRole } from "./generated/messages.ts";
export { adminCallNames, adminService, dashboardService, maintenanceService, mustBeRequestOf, trustService } from "./services.ts";
export { firstUndoSnapshot, restoresMax, restoresPerTenantMax, tooManyRestores } from "./restore-runs.ts";
export { problemsOf, shownLevel } from "./problems.ts";
export type { Problem } from "./problems.ts";
export {
  driveRows,
  estimateText,
  fullnessOf,
  fullText,
  heldTexts,
  snapshotsText,
  storedMeaning,
  usedRows,
  usedText,
} from "./space-figures.ts";
export { mayFailOf, verdictOf } from "./verdict.ts";
export { viewedWarnings } from "./calls/viewed-health.ts";
