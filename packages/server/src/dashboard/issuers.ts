/**
 * The issuers of identity tokens, for a browser. They belong to the trust service, of which the
 * dashboard gets nothing else. Each server answers from its own copy.
 */
import { trustCalls, trustService } from "@cfs/api";
import { CfsError, tenantGrant } from "@cfs/core";
import { mayCall } from "@cfs/trust";
import type { NodeTrust } from "../trust/node-trust.ts";
import type { IssuersReply } from "./contract.ts";
import type { Visitor } from "./sign-ins.ts";

export function shownIssuers(trust: Pick<NodeTrust, "cluster" | "identities"> | null, { identity }: Visitor): IssuersReply {
  if (trust === null) return { hasCertificates: false, issuers: [] };
  if (identity !== null && !mayCall(identity, trustCalls.issuerList))
    throw new CfsError("NOT_PERMITTED", `you may not call ${trustService.issuerList.path}`);
  const names = new Map([...trust.cluster.book.tenants.values()].map(({ id, name }) => [tenantGrant(id), `tenant:${name}`]));
  const issuers = trust.identities.list().map((issuer) => ({
    ...issuer,
    rules: issuer.rules.map((rule) => ({ ...rule, grants: rule.grants.map((grant) => names.get(grant) ?? grant) })),
  }));
  return { hasCertificates: true, issuers };
}
