/** Every method against every kind of machine. test/trust/role-table.ts has the roles. */
import { tenantGrant } from "@cfs/core";
import { mayCall } from "@cfs/trust";
import type { PeerIdentity } from "@cfs/trust";
import { expect, test } from "vitest";
import { adminCallNames } from "../services.ts";
import { adminCalls } from "./admin-calls.ts";
import type { AdminCall } from "./definition.ts";
import { accessByMethod } from "./service-calls.ts";

const id = "1b".repeat(16);
const all = [...accessByMethod.keys()].map((path) => path.replace("/cfs.v1.", ""));
const allBut = (names: readonly string[]): string[] => all.filter((name) => !names.includes(name));
const client = (...grants: PeerIdentity["grants"]): PeerIdentity => ({ role: "client", id, grants });
const tenant = tenantGrant("a".repeat(32));

const ofAnyone = ["Trust/Enrol", "Trust/EnrolByTicket", "Trust/EnrolByIdentity", "Trust/LoginBegin", "Trust/LoginFinish"];
const ofTenants = [...ofAnyone, "Session/Stream", "Blocks/Stream", "Relay/Stream", "Trust/Renew", "Trust/Keyring"];
const ofClients = [
  ...ofTenants,
  "Trust/Logout",
  "Admin/Status",
  "Admin/Health",
  "Admin/DriveList",
  "Admin/NodeList",
  "Admin/TierStatus",
  "Admin/IndexUsage",
];
const managed = [
  "TreeDiscard",
  "PolicySet",
  "PolicyShow",
  "QuotaList",
  "SnapshotCreate",
  "SnapshotList",
  "SnapshotDelete",
  "ClientList",
  "ClientEvict",
  "TenantList",
];
const ofNodes = all.filter((name) => /^(Raft|Drives|Shards|Maintenance)\/|^Admin\/(NodeJoin|TrustChange)$/.test(name));

test.each<[string, PeerIdentity | null, string[]]>([
  ["a machine without a certificate", null, ofAnyone],
  ["a client", client(), ofClients],
  ["a client with root", client("root"), [...ofClients, "Admin/KeyFetch", "Trust/KeyAssume"]],
  ["a manager", client("manage:/k8s"), [...ofClients, ...managed.map((name) => `Admin/${name}`)]],
  ["an administrator", client("admin"), allBut([...ofNodes, "Admin/KeyFetch", "Trust/KeyAssume"])],
  ["a tenant", client(tenant), ofTenants],
  ["a tenant with all grants", client("admin", "root", "manage:/k8s", tenant), [...ofTenants, "Admin/KeyFetch", "Trust/KeyAssume"]],
  ["a node", { role: "node", id, grants: [] }, allBut(["Relay/Stream"])],
])("%s may call these methods only", (_who, identity, expected) => {
  const open = [...all, "Admin/Unknown"].filter((name) => mayCall(identity, accessByMethod.get(`/cfs.v1.${name}`)));
  expect(open.toSorted()).toEqual(expected.toSorted());
});

test("each call that is named after a change is audited, under a name of its own", () => {
  const changes = adminCallNames.filter((name) => /(Set|Add|Create|Remove|Delete|Revoke|Rotate|Start|Stop|Hold|Release)$/.test(name));
  expect(changes.filter((name) => adminCalls[name].audit === null)).toEqual([]);
  const deeds = adminCallNames.flatMap((name) => adminCalls[name].audit ?? []);
  expect([...new Set(deeds)]).toEqual(deeds);
});

test("a definition does not compile without its role, or without what a viewer is shown", () => {
  // @ts-expect-error The role is missing.
  const withoutRole: AdminCall = { audit: null };
  // @ts-expect-error `viewed` is missing.
  const withoutView: AdminCall = { role: "enrolled", audit: null };
  // @ts-expect-error So it is here.
  const _forViewers: AdminCall = { role: "viewer", audit: null };
  expect([withoutRole, withoutView].filter((call) => mayCall(client("viewer"), call))).toEqual([]);
});
