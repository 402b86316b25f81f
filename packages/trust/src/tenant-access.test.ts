import { tenantGrant } from "@cfs/core";
import { expect, test } from "vitest";
import { accessByMethod, mayCall } from "./access.ts";
import { identityUri, parseIdentityUri } from "./identity.ts";
import type { NamedIdentity } from "./identity.ts";

const identity: NamedIdentity = {
  clusterId: "c".repeat(32),
  role: "client",
  id: "1".repeat(32),
  grants: ["admin", "root", tenantGrant("a".repeat(32))],
};

test("a certificate names its tenant", () => {
  expect(parseIdentityUri(identityUri(identity))).toEqual(identity);
});

test("a tenant calls only what a mount or a gateway needs, whatever other grants it has", () => {
  const open = Object.keys(accessByMethod).filter((path) => mayCall(identity, path));
  const names = [
    "Session/Stream",
    "Blocks/Stream",
    "Relay/Stream",
    "Trust/Enrol",
    "Trust/EnrolByTicket",
    "Trust/Renew",
    "Trust/Keyring",
    "Admin/KeyFetch",
  ];
  expect(open).toEqual(names.map((name) => `/cfs.v1.${name}`));
});
