/**
 * Changes of the rules for principals, and enrolments by tickets and by identity tokens.
 *
 * Invariant: an enrolment by a ticket is revoked, or has no more rights than the rule of its
 * principal gives. So one entry of the log takes a right from all machines.
 */
import { tenantBehind } from "@cfs/core";
import { done, fail } from "../outcome.ts";
import type { Outcome } from "../state/state.ts";
import { subjectRuleFor, ticketsPerSubject } from "./issuer-records.ts";
import { principalRulesMax, ruleFor, ticketsMax, ticketsPerPrincipal } from "./principal-records.ts";
import type { PrincipalChange, PrincipalRule, TicketRecord } from "./principal-records.ts";
import { enrolmentsMax } from "./trust-records.ts";
import type { EnrolByTicket, TrustBook } from "./trust-records.ts";

export function lacksTenant({ tenants }: TrustBook, { grants }: PrincipalRule): boolean {
  const tenantId = tenantBehind(grants);
  return tenantId !== "" && !tenants.has(tenantId);
}

export function ruleOfTicket({ principals, issuers }: TrustBook, { issuer, principal }: TicketRecord): PrincipalRule | null {
  return issuer === undefined ? ruleFor(principals, principal) : subjectRuleFor(issuers.get(issuer), principal);
}

function isOfSame(one: TicketRecord | undefined, other: TicketRecord): boolean {
  return one?.principal === other.principal && one.issuer === other.issuer;
}

export function judgeRule(book: TrustBook, change: PrincipalChange): Outcome {
  const { principals } = book;
  if (change.kind === "dropPrincipal") return principals.has(change.pattern) ? done : fail("NOT_FOUND");
  if (lacksTenant(book, change.rule)) return fail("NOT_FOUND");
  return principals.size < principalRulesMax || principals.has(change.rule.pattern) ? done : fail("NO_SPACE");
}

export function changeRule({ principals, tickets, enrolments }: TrustBook, change: PrincipalChange, nowSec: number): void {
  const rule = change.kind === "setPrincipal" ? change.rule : (principals.get(change.pattern) as PrincipalRule);
  if (change.kind === "setPrincipal") principals.set(rule.pattern, rule);
  else principals.delete(rule.pattern);
  const changed = new Map([[rule.pattern, rule]]);
  for (const [id, { issuer, principal }] of tickets) {
    const known = enrolments.get(id);
    if (issuer !== undefined || known?.revokedSec !== null || ruleFor(changed, principal) === null) continue;
    if (!covers(ruleFor(principals, principal), known.grants)) enrolments.set(id, { ...known, revokedSec: nowSec });
  }
}

/** Without its rule, a principal of the tenant might fit a wider one. */
export function denyTenant({ principals, issuers }: TrustBook, tenantId: string): void {
  for (const rules of [principals, ...[...issuers.values()].map((issuer) => issuer.rules)])
    for (const { pattern, grants } of rules.values())
      if (tenantBehind(grants) === tenantId) rules.set(pattern, { pattern, grants: [], isDenied: true });
}

/** A role below admin is one too: without it, a certificate can mount. */
const isLimit = (grant: string): boolean =>
  grant === "viewer" || grant === "operator" || (grant.includes(":") && !grant.startsWith("manage:"));

/** A grant that is a limit cannot be left out. */
export function covers(rule: PrincipalRule | null, held: readonly string[]): boolean {
  if (rule === null || rule.isDenied) return false;
  return held.every((grant) => rule.grants.includes(grant)) && rule.grants.every((grant) => !isLimit(grant) || held.includes(grant));
}

export function judgeTicket(book: TrustBook, { enrolment, ticket }: EnrolByTicket, nowSec: number): Outcome {
  if (enrolment.role !== "client" || !covers(ruleOfTicket(book, ticket), enrolment.grants)) return fail("NOT_PERMITTED");
  const known = book.enrolments.get(enrolment.id);
  if (known === undefined) return roomFor(book, ticket, nowSec) === null ? fail("NO_SPACE") : done;
  if (!isOfSame(book.tickets.get(known.id), ticket)) return fail("NOT_PERMITTED");
  if (known.revokedSec !== null) return fail("KEY_REVOKED");
  // The sender has an old rule. The book must list all grants that any certificate of this id has.
  return known.grants.every((grant) => enrolment.grants.includes(grant)) ? done : fail("NOT_PERMITTED");
}

export function enrolByTicket(book: TrustBook, { enrolment, ticket }: EnrolByTicket, nowSec: number): void {
  const known = book.enrolments.get(enrolment.id);
  for (const id of known === undefined ? (roomFor(book, ticket, nowSec) ?? []) : []) {
    book.enrolments.delete(id);
    book.tickets.delete(id);
  }
  book.enrolments.set(enrolment.id, { ...enrolment, sinceSec: known?.sinceSec ?? enrolment.sinceSec });
  book.tickets.set(enrolment.id, { ...ticket, untilSec: Math.max(ticket.untilSec, book.tickets.get(enrolment.id)?.untilSec ?? 0) });
}

/** The ended enrolments that must go for a new one. Null if there is no room. */
function roomFor({ tickets, enrolments }: TrustBook, wanted: TicketRecord, nowSec: number): readonly string[] | null {
  const own = [...tickets].filter(([, ticket]) => isOfSame(ticket, wanted));
  const ownMax = wanted.issuer === undefined ? ticketsPerPrincipal : ticketsPerSubject;
  if (own.length < ownMax && tickets.size < ticketsMax && enrolments.size < enrolmentsMax) return [];
  // A book that was read from a drive has the tickets of Kerberos first. All replicas must agree.
  const rankOf = ({ untilSec, issuer }: TicketRecord): number => 2 * untilSec + Number(issuer !== undefined);
  const [oldest] = (own.length < ownMax ? [...tickets] : own).sort(([, a], [, b]) => rankOf(a) - rankOf(b));
  return oldest !== undefined && oldest[1].untilSec <= nowSec ? [oldest[0]] : null;
}
