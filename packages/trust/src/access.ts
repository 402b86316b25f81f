/**
 * Who may call what. A method that is not listed here is closed to everybody.
 *
 * anyone: also without a certificate. renewal: with a certificate that may have ended a while ago.
 * enrolled: any machine of the cluster. The machine of a tenant may call only `openToTenants`.
 */
import { tenantIdOf } from "@cfs/core";
import type { PeerIdentity } from "./identity.ts";

export type Access = "anyone" | "renewal" | "enrolled" | "client" | "node" | "root" | "admin";

export const accessByMethod: Readonly<Record<string, Access>> = {
  // The replicator of a coordinator is a client with the certificate of its node.
  "/cfs.v1.Session/Stream": "enrolled",
  "/cfs.v1.Blocks/Stream": "enrolled",
  "/cfs.v1.Relay/Stream": "client",
  "/cfs.v1.Raft/Stream": "node",
  "/cfs.v1.Drives/Stream": "node",
  "/cfs.v1.Shards/Stream": "node",
  "/cfs.v1.Trust/Enrol": "anyone",
  "/cfs.v1.Trust/EnrolByTicket": "anyone",
  "/cfs.v1.Trust/PrincipalSet": "admin",
  "/cfs.v1.Trust/PrincipalRemove": "admin",
  "/cfs.v1.Trust/PrincipalList": "admin",
  "/cfs.v1.Trust/Renew": "renewal",
  "/cfs.v1.Trust/Keyring": "renewal",
  "/cfs.v1.Trust/AuthorityList": "admin",
  "/cfs.v1.Trust/AuthorityRotate": "admin",
  "/cfs.v1.Trust/TokenCreate": "admin",
  "/cfs.v1.Trust/TokenList": "admin",
  "/cfs.v1.Trust/TokenRevoke": "admin",
  "/cfs.v1.Trust/EnrolmentList": "admin",
  "/cfs.v1.Trust/EnrolmentRevoke": "admin",
  "/cfs.v1.Trust/Audit": "admin",
  "/cfs.v1.Admin/Status": "enrolled",
  "/cfs.v1.Admin/Health": "enrolled",
  "/cfs.v1.Admin/Events": "admin",
  "/cfs.v1.Admin/Figures": "admin",
  "/cfs.v1.Admin/Space": "admin",
  "/cfs.v1.Admin/Top": "admin",
  "/cfs.v1.Admin/DriveList": "enrolled",
  "/cfs.v1.Admin/DriveAdd": "admin",
  "/cfs.v1.Admin/DriveRemove": "admin",
  "/cfs.v1.Admin/DriveReplace": "admin",
  "/cfs.v1.Admin/EncryptionStatus": "admin",
  "/cfs.v1.Admin/EncryptionRotate": "admin",
  "/cfs.v1.Admin/EncryptionConvert": "admin",
  "/cfs.v1.Admin/Scrub": "admin",
  "/cfs.v1.Admin/Fsck": "admin",
  "/cfs.v1.Admin/FileInfo": "admin",
  "/cfs.v1.Admin/ClientList": "admin",
  "/cfs.v1.Admin/ClientEvict": "admin",
  "/cfs.v1.Admin/NodeList": "enrolled",
  "/cfs.v1.Admin/NodeJoin": "node",
  "/cfs.v1.Admin/NodeDrain": "admin",
  "/cfs.v1.Admin/MaintenanceStart": "admin",
  "/cfs.v1.Admin/MaintenanceStop": "admin",
  "/cfs.v1.Admin/MaintenanceList": "admin",
  "/cfs.v1.Admin/Rebalance": "admin",
  "/cfs.v1.Admin/NodeRemove": "admin",
  "/cfs.v1.Admin/TrustChange": "node",
  "/cfs.v1.Admin/TierStatus": "enrolled",
  "/cfs.v1.Admin/TierSet": "admin",
  "/cfs.v1.Admin/TierFlush": "admin",
  "/cfs.v1.Admin/TierRemove": "admin",
  "/cfs.v1.Admin/Warmup": "admin",
  "/cfs.v1.Admin/Drill": "admin",
  "/cfs.v1.Admin/RateSet": "admin",
  "/cfs.v1.Admin/RateList": "admin",
  "/cfs.v1.Admin/FeedRead": "admin",
  "/cfs.v1.Admin/FeedShow": "admin",
  "/cfs.v1.Admin/FeedSet": "admin",
  "/cfs.v1.Admin/WebhookAdd": "admin",
  "/cfs.v1.Admin/WebhookRemove": "admin",
  "/cfs.v1.Admin/SiteToken": "admin",
  "/cfs.v1.Admin/SiteAdd": "admin",
  "/cfs.v1.Admin/SiteSet": "admin",
  "/cfs.v1.Admin/SitePromote": "admin",
  "/cfs.v1.Admin/SiteRotate": "admin",
  "/cfs.v1.Admin/SiteRemove": "admin",
  "/cfs.v1.Admin/SiteVerify": "admin",
  "/cfs.v1.Admin/SiteResolve": "admin",
  "/cfs.v1.Admin/SiteStatus": "admin",
  "/cfs.v1.Admin/SitePause": "admin",
  "/cfs.v1.Admin/SiteResume": "admin",
  "/cfs.v1.Admin/SiteConflictList": "admin",
  "/cfs.v1.Admin/TrashSet": "admin",
  "/cfs.v1.Admin/TrashShow": "admin",
  "/cfs.v1.Admin/QuotaSet": "admin",
  "/cfs.v1.Admin/QuotaList": "admin",
  "/cfs.v1.Admin/QuotaRemove": "admin",
  "/cfs.v1.Admin/TenantCreate": "admin",
  "/cfs.v1.Admin/TenantSet": "admin",
  "/cfs.v1.Admin/TenantList": "admin",
  "/cfs.v1.Admin/TenantRemove": "admin",
  "/cfs.v1.Admin/KeyCreate": "admin",
  "/cfs.v1.Admin/KeyList": "admin",
  "/cfs.v1.Admin/KeyRevoke": "admin",
  "/cfs.v1.Admin/KeyFetch": "root",
  "/cfs.v1.Admin/RetentionSet": "admin",
  "/cfs.v1.Admin/RetentionHold": "admin",
  "/cfs.v1.Admin/RetentionRelease": "admin",
  "/cfs.v1.Admin/RetentionRemove": "admin",
  "/cfs.v1.Admin/RetentionShow": "admin",
  "/cfs.v1.Admin/RetentionList": "admin",
  "/cfs.v1.Admin/ReduceSet": "admin",
  "/cfs.v1.Admin/ReduceList": "admin",
  "/cfs.v1.Admin/ReduceStatus": "admin",
  "/cfs.v1.Admin/CacheSet": "admin",
  "/cfs.v1.Admin/CacheRemove": "admin",
  "/cfs.v1.Admin/CacheList": "admin",
  "/cfs.v1.Admin/SnapshotCreate": "admin",
  "/cfs.v1.Admin/SnapshotList": "admin",
  "/cfs.v1.Admin/SnapshotDelete": "admin",
  "/cfs.v1.Admin/SnapshotRestoreSettings": "admin",
  "/cfs.v1.Admin/SnapshotDiff": "admin",
  "/cfs.v1.Admin/ScheduleSet": "admin",
  "/cfs.v1.Admin/ScheduleList": "admin",
  "/cfs.v1.Admin/ScheduleRemove": "admin",
  "/cfs.v1.Admin/IndexStatus": "admin",
  "/cfs.v1.Admin/IndexReset": "admin",
  "/cfs.v1.Admin/IndexQuery": "admin",
  "/cfs.v1.Admin/IndexUsers": "admin",
  "/cfs.v1.Admin/IndexUsage": "enrolled",
  "/cfs.v1.Admin/IndexAges": "admin",
  "/cfs.v1.Admin/WorkerList": "admin",
  "/cfs.v1.Admin/WorkerStart": "admin",
  "/cfs.v1.Admin/Shutdown": "admin",
  "/cfs.v1.Dashboard/Link": "admin",
  "/cfs.v1.Maintenance/Report": "node",
  "/cfs.v1.Maintenance/OpenDrive": "node",
  "/cfs.v1.Maintenance/RotateKey": "node",
  "/cfs.v1.Maintenance/ConvertContainer": "node",
  "/cfs.v1.Maintenance/Rebuild": "node",
  "/cfs.v1.Maintenance/History": "node",
  "/cfs.v1.Maintenance/Traffic": "node",
  "/cfs.v1.Maintenance/MountTraffic": "node",
};

/**
 * Sessions confine a tenant, blocks need a ticket from a session, and a relay only passes TLS on.
 * The gateway of a tenant gets only the access keys of that tenant.
 */
const openToTenants: ReadonlySet<string> = new Set([
  "/cfs.v1.Session/Stream",
  "/cfs.v1.Blocks/Stream",
  "/cfs.v1.Relay/Stream",
  "/cfs.v1.Trust/Renew",
  "/cfs.v1.Trust/Keyring",
  "/cfs.v1.Admin/KeyFetch",
]);

export function accessOf(path: string): Access | null {
  return Object.hasOwn(accessByMethod, path) ? (accessByMethod[path] as Access) : null;
}

/** `identity`: of a valid certificate; null without one. */
export function mayCall(identity: PeerIdentity | null, path: string): boolean {
  const access = accessOf(path);
  if (access === "anyone") return true;
  if (access === null || identity === null) return false;
  if (tenantIdOf(identity.grants) !== "" && !openToTenants.has(path)) return false;
  switch (access) {
    case "renewal":
    case "enrolled":
      return true;
    case "client":
    case "node":
      return identity.role === access;
    case "root":
    case "admin":
      // A node passes on what it has allowed a client.
      return identity.role === "node" || identity.grants.includes(access);
  }
}
