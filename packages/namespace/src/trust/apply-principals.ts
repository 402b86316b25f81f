/**
 * Changes of the rules for principals, and enrolments by tickets.
 *
 * Invariant: an enrolment by a ticket is revoked, or has no more rights than the rule of its
 * principal gives. So one entry of the log takes a right from all machines.
 */
import { tenantIdOf } from "@cfs/core";
import { done, fail } from "../outcome.ts";
import type { Outcome } from "../state/state.ts";
import { principalRulesMax, ruleFor, ticketsMax, ticketsPerPrincipal } from "./principal-records.ts";
import type { PrincipalChange, PrincipalRule } from "./principal-records.ts";
import { enrolmentsMax } from "./trust-records.ts";
import type { EnrolByTicket, TrustBook } from "./trust-records.ts";

export function judgeRule({ principals, tenants }: TrustBook, change: PrincipalChange): Outcome {
  if (change.kind === "dropPrincipal") return principals.has(change.pattern) ? done : fail("NOT_FOUND");
  const tenantId = tenantIdOf(change.rule.grants);
  if (tenantId !== "" && !tenants.has(tenantId)) return fail("NOT_FOUND");
  return principals.size < principalRulesMax || principals.has(change.rule.pattern) ? done : fail("NO_SPACE");
}

export function changeRule({ principals, tickets, enrolments }: TrustBook, change: PrincipalChange, nowSec: number): void {
  const rule = change.kind === "setPrincipal" ? change.rule : (principals.get(change.pattern) as PrincipalRule);
  if (change.kind === "setPrincipal") principals.set(rule.pattern, rule);
  else principals.delete(rule.pattern);
  const changed = new Map([[rule.pattern, rule]]);
  for (const [id, { principal }] of tickets) {
    const known = enrolments.get(id);
    if (known?.revokedSec !== null || ruleFor(changed, principal) === null) continue;
    if (!covers(ruleFor(principals, principal), known.grants)) enrolments.set(id, { ...known, revokedSec: nowSec });
  }
}

/** Without its rule, a principal of the tenant might fit a wider one. */
export function denyTenant({ principals }: TrustBook, tenantId: string): void {
  for (const { pattern, grants } of principals.values())
    if (tenantIdOf(grants) === tenantId) principals.set(pattern, { pattern, grants: [], isDenied: true });
}

/** A grant with a colon is a limit, and cannot be left out. */
function covers(rule: PrincipalRule | null, held: readonly string[]): boolean {
  if (rule === null || rule.isDenied) return false;
  return held.every((grant) => rule.grants.includes(grant)) && rule.grants.every((grant) => !grant.includes(":") || held.includes(grant));
}

export function judgeTicket(book: TrustBook, { enrolment, ticket }: EnrolByTicket, nowSec: number): Outcome {
  if (enrolment.role !== "client" || !covers(ruleFor(book.principals, ticket.principal), enrolment.grants)) return fail("NOT_PERMITTED");
  const known = book.enrolments.get(enrolment.id);
  if (known === undefined) return roomFor(book, ticket.principal, nowSec) === null ? fail("NO_SPACE") : done;
  if (book.tickets.get(known.id)?.principal !== ticket.principal) return fail("NOT_PERMITTED");
  if (known.revokedSec !== null) return fail("KEY_REVOKED");
  // The sender has an old rule. The book must list all grants that any certificate of this id has.
  return known.grants.every((grant) => enrolment.grants.includes(grant)) ? done : fail("NOT_PERMITTED");
}

export function enrolByTicket(book: TrustBook, { enrolment, ticket }: EnrolByTicket, nowSec: number): void {
  const known = book.enrolments.get(enrolment.id);
  for (const id of known === undefined ? (roomFor(book, ticket.principal, nowSec) ?? []) : []) {
    book.enrolments.delete(id);
    book.tickets.delete(id);
  }
  book.enrolments.set(enrolment.id, { ...enrolment, sinceSec: known?.sinceSec ?? enrolment.sinceSec });
  book.tickets.set(enrolment.id, { ...ticket, untilSec: Math.max(ticket.untilSec, book.tickets.get(enrolment.id)?.untilSec ?? 0) });
}

/** The ended enrolments that must go for a new one. Null if there is no room. */
function roomFor({ tickets, enrolments }: TrustBook, principal: string, nowSec: number): readonly string[] | null {
  const own = [...tickets].filter(([, ticket]) => ticket.principal === principal);
  if (own.length < ticketsPerPrincipal && tickets.size < ticketsMax && enrolments.size < enrolmentsMax) return [];
  const [oldest] = (own.length < ticketsPerPrincipal ? [...tickets] : own).sort(([, a], [, b]) => a.untilSec - b.untilSec);
  return oldest !== undefined && oldest[1].untilSec <= nowSec ? [oldest[0]] : null;
}
