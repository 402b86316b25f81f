/** What tickets of Kerberos and identity tokens have in common: rules, and short certificates. */
import { CfsError } from "@cfs/core";
import { ruleOfTicket } from "@cfs/namespace";
import type { PrincipalRule, TicketRecord, TrustBook } from "@cfs/namespace";
import { grantKinds, isGrant } from "@cfs/trust";
import { labelOf, mustFitTogether, revokedPeer } from "./cluster-trust.ts";
import type { ClusterTrust, IssuedCertificate } from "./cluster-trust.ts";

export interface ShortWish {
  readonly id: string;
  readonly name: string;
  readonly certificateRequest: Uint8Array;
  readonly rule: PrincipalRule;
  readonly ticket: TicketRecord;
  readonly sinceSec: number;
  /** For so long after the end of the certificate, the book keeps the enrolment. */
  readonly memorySec: number;
}

/** Makes the enrolment, or renews it. */
export async function enrolShortly(cluster: ClusterTrust, wish: ShortWish): Promise<IssuedCertificate> {
  const { id, name, ticket, sinceSec } = wish;
  const identity = { role: "client" as const, id, grants: wish.rule.grants.filter(isGrant) };
  const issued = await cluster.issue(identity, wish.certificateRequest, sinceSec, ticket.untilSec);
  const rest = { name, sinceSec, untilSec: ticket.untilSec + wish.memorySec, revokedSec: null, keyring: labelOf(issued.keyring) };
  const kind = ticket.issuer === undefined ? "enrolByTicket" : "enrolByIdentity";
  const refusal = await cluster.change({ kind, enrolment: { ...identity, ...rest }, ticket });
  if (refusal === null) return issued;
  if (refusal === "KEY_REVOKED") throw revokedPeer(identity);
  if (refusal === "NO_SPACE")
    throw new CfsError(refusal, `the cluster has too many machines with tickets or identity tokens, or too many of ${ticket.principal}`);
  throw new CfsError("AGAIN", `the rule for ${ticket.principal} has just changed; try again`);
}

/** Returns what the cluster stores. */
export function checkedRule(cluster: ClusterTrust, { pattern, grants, isDenied }: PrincipalRule): PrincipalRule {
  if (!grants.every(isGrant)) throw new CfsError("INVALID", `a grant is unknown; there are ${grantKinds}`);
  const distinct = isDenied ? [] : [...new Set(grants)].sort();
  mustFitTogether(distinct);
  return { pattern, grants: distinct, isDenied };
}

/** How many have a valid certificate by each rule. */
export function machinesByRule(book: TrustBook, nowSec: number): ReadonlyMap<PrincipalRule | null, number> {
  const counts = new Map<PrincipalRule | null, number>();
  for (const [id, ticket] of book.tickets) {
    if (ticket.untilSec <= nowSec || book.enrolments.get(id)?.revokedSec !== null) continue;
    const rule = ruleOfTicket(book, ticket);
    counts.set(rule, (counts.get(rule) ?? 0) + 1);
  }
  return counts;
}
