import { tenantGrant } from "@cfs/core";
import { expect, test } from "vitest";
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
