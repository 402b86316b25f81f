/**
 * The issuers of identity tokens, for a browser. They belong to the trust service, of which the
 * dashboard gets nothing else. Each server answers from its own copy.
 */
import { trustCalls, trustService } from "@cfs/api";
import { shownGrant } from "@cfs/core";
import { mayCall } from "@cfs/trust";
import { callRefusal } from "../trust/call-refusal.ts";
import type { NodeTrust } from "../trust/node-trust.ts";
import type { IssuersReply } from "./contract.ts";
import type { Visitor } from "./sign-ins.ts";

export function shownIssuers(trust: Pick<NodeTrust, "cluster" | "identities"> | null, { identity }: Visitor): IssuersReply {
  if (trust === null) return { hasCertificates: false, issuers: [] };
  if (identity !== null && !mayCall(identity, trustCalls.issuerList))
    throw callRefusal(identity, trustService.issuerList.path, trustCalls.issuerList);
  const tenants = [...trust.cluster.book.tenants.values()];
  const issuers = trust.identities.list().map((issuer) => ({
    ...issuer,
    rules: issuer.rules.map((rule) => ({ ...rule, grants: rule.grants.map((grant) => shownGrant(grant, tenants)) })),
  }));
  return { hasCertificates: true, issuers };
}
