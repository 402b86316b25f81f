/** The definitions of the calls of the other services, and who may call a method of any service. */
import { accessByStream } from "@cfs/trust";
import type { Access } from "@cfs/trust";
import type { DashboardService, MaintenanceService, TrustService } from "../generated/messages.ts";
import { adminService, dashboardService, maintenanceService, trustService } from "../services.ts";
import { adminCalls } from "./admin-calls.ts";
import { quickMs } from "./definition.ts";
import type { Calls } from "./definition.ts";
import { loginCalls } from "./login-calls.ts";

/** Their handlers write the audit log, because its lines name what they have issued or revoked. */
export const trustCalls: Calls<TrustService> = {
  ...loginCalls,
  enrol: { role: "anyone" },
  enrolByTicket: { role: "anyone" },
  principalSet: { role: "admin" },
  principalRemove: { role: "admin" },
  principalList: { role: "admin" },
  enrolByIdentity: { role: "anyone" },
  issuerSet: { role: "admin" },
  issuerRuleSet: { role: "admin" },
  issuerRemove: { role: "admin" },
  issuerList: { role: "admin", timeoutMs: quickMs },
  renew: { role: "renewal", isOpenToTenants: true },
  keyring: { role: "renewal", isOpenToTenants: true },
  authorityList: { role: "admin", timeoutMs: quickMs },
  authorityRotate: { role: "admin", timeoutMs: quickMs },
  tokenCreate: { role: "admin", isInDashboard: true, timeoutMs: quickMs },
  tokenList: { role: "admin", timeoutMs: quickMs },
  tokenRevoke: { role: "admin", timeoutMs: quickMs },
  enrolmentList: { role: "admin", timeoutMs: quickMs },
  enrolmentRevoke: { role: "admin", timeoutMs: quickMs },
  audit: { role: "admin" },
};

export const dashboardCalls: Calls<DashboardService> = { link: { role: "viewer", managed: { by: ["tenant-admin"] }, timeoutMs: quickMs } };

const maintenanceCalls: Calls<MaintenanceService> = {
  report: { role: "node" },
  openDrive: { role: "node" },
  switchLight: { role: "node" },
  rotateKey: { role: "node" },
  convertContainer: { role: "node" },
  rebuild: { role: "node" },
  sum: { role: "node" },
  verify: { role: "node" },
  history: { role: "node" },
  notices: { role: "node" },
  traffic: { role: "node" },
  mountTraffic: { role: "node" },
  ownBusyTimes: { role: "node" },
};

function byPath<Name extends string>(service: Record<Name, { path: string }>, calls: Record<Name, Access>): [string, Access][] {
  return (Object.keys(service) as Name[]).map((name) => [service[name].path, calls[name]]);
}

/** By the path of gRPC. A method that is not here is closed to everybody. */
export const accessByMethod: ReadonlyMap<string, Access> = new Map([
  ...accessByStream,
  ...byPath(adminService, adminCalls),
  ...byPath(trustService, trustCalls),
  ...byPath(dashboardService, dashboardCalls),
  ...byPath(maintenanceService, maintenanceCalls),
]);
