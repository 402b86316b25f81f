/**
 * Every method against every role. A new method that more than nodes may call has to be named here.
 */
import { expect, test } from "vitest";
import { accessByMethod, mayCall } from "./access.ts";
import type { PeerIdentity } from "./identity.ts";

const methods = [...Object.keys(accessByMethod), "/cfs.v1.Admin/Unknown", "constructor"];
const id = "1b".repeat(16);

function openTo(identity: PeerIdentity | null): string[] {
  return methods.filter((path) => mayCall(identity, path)).map((path) => path.replace("/cfs.v1.", ""));
}

const ofClients = [
  "Session/Stream",
  "Blocks/Stream",
  "Relay/Stream",
  "Trust/Enrol",
  "Trust/EnrolByTicket",
  "Trust/Renew",
  "Trust/Keyring",
  "Admin/Status",
  "Admin/Health",
  "Admin/DriveList",
  "Admin/NodeList",
  "Admin/TierStatus",
  "Admin/IndexUsage",
];
const ofAdministrators = [
  "Dashboard/Link",
  ..."Status Reset Query Users Ages".split(" ").map((name) => `Admin/Index${name}`),
  ..."Set List".split(" ").map((name) => `Admin/Rate${name}`),
  ..."Set List Remove".split(" ").map((name) => `Admin/Quota${name}`),
  ..."Set List Status".split(" ").map((name) => `Admin/Reduce${name}`),
  ..."Events Figures Space Top".split(" ").map((name) => `Admin/${name}`),
  ..."FeedRead FeedShow FeedSet WebhookAdd WebhookRemove".split(" ").map((name) => `Admin/${name}`),
  ..."Create Set List Remove".split(" ").map((name) => `Admin/Tenant${name}`),
  ..."Create List Revoke".split(" ").map((name) => `Admin/Key${name}`),
  ..."Token Add Set Promote Rotate Remove Verify Resolve Status Pause Resume ConflictList".split(" ").map((name) => `Admin/Site${name}`),
  ..."Set Remove List".split(" ").map((name) => `Trust/Principal${name}`),
  ..."Set Show".split(" ").map((name) => `Admin/Trash${name}`),
  ..."Set Hold Release Remove Show List".split(" ").map((name) => `Admin/Retention${name}`),
  ..."Set Remove List".split(" ").map((name) => `Admin/Cache${name}`),
  ..."Create List Delete RestoreSettings Diff".split(" ").map((name) => `Admin/Snapshot${name}`),
  ..."Set List Remove".split(" ").map((name) => `Admin/Schedule${name}`),
  ..."TierSet TierFlush TierRemove Warmup Drill WorkerList WorkerStart".split(" ").map((name) => `Admin/${name}`),
  ..."AuthorityList AuthorityRotate TokenCreate TokenList TokenRevoke EnrolmentList EnrolmentRevoke Audit"
    .split(" ")
    .map((name) => `Trust/${name}`),
  ..."Status Rotate Convert".split(" ").map((name) => `Admin/Encryption${name}`),
  ...["Start", "Stop", "List"].map((verb) => `Admin/Maintenance${verb}`),
  ..."DriveAdd DriveRemove DriveReplace Scrub Fsck FileInfo ClientList ClientEvict NodeDrain Rebalance NodeRemove Shutdown"
    .split(" ")
    .map((name) => `Admin/${name}`),
];

test.each<[string, PeerIdentity | null, string[]]>([
  ["a machine without a certificate", null, ["Trust/Enrol", "Trust/EnrolByTicket"]],
  ["a client", { role: "client", id, grants: [] }, ofClients],
  ["a client with root", { role: "client", id, grants: ["root"] }, [...ofClients, "Admin/KeyFetch"]],
  ["an administrator", { role: "client", id, grants: ["admin"] }, [...ofClients, ...ofAdministrators]],
])("%s may call these methods only", (_who, identity, expected) => {
  expect(openTo(identity).toSorted()).toEqual(expected.toSorted());
});

test("a node may not use a relay, and unknown methods are closed to it", () => {
  const closed = methods.filter((path) => !mayCall({ role: "node", id, grants: [] }, path));
  expect(closed).toEqual(expect.arrayContaining(["/cfs.v1.Relay/Stream", "/cfs.v1.Admin/Unknown", "constructor"]));
});
