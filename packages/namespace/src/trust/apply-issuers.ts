/**
 * Changes of the issuers of identity tokens, and of their rules.
 *
 * Invariant: as for principals, the entry that takes a right away also revokes who has it.
 */
import { done, fail } from "../outcome.ts";
import type { Outcome } from "../state/state.ts";
import { dropKeyRulesOf } from "./apply-logins.ts";
import { covers, lacksTenant } from "./apply-principals.ts";
import { issuersMax, subjectRuleFor, subjectRulesMax } from "./issuer-records.ts";
import type { IssuerChange } from "./issuer-records.ts";
import type { PrincipalRule } from "./principal-records.ts";
import type { TrustBook } from "./trust-records.ts";

export function judgeIssuer(book: TrustBook, change: IssuerChange): Outcome {
  const { issuers } = book;
  if (change.kind === "setIssuer") return issuers.size < issuersMax || issuers.has(change.settings.name) ? done : fail("NO_SPACE");
  const rules = issuers.get(change.issuer)?.rules;
  if (rules === undefined) return fail("NOT_FOUND");
  if (change.kind === "dropIssuer") return done;
  if (change.kind === "dropSubject") return rules.has(change.pattern) ? done : fail("NOT_FOUND");
  if (lacksTenant(book, change.rule)) return fail("INVALID");
  const ruleCount = [...issuers.values()].reduce((sum, one) => sum + one.rules.size, 0);
  return ruleCount < subjectRulesMax || rules.has(change.rule.pattern) ? done : fail("NO_SPACE");
}

export function changeIssuer({ issuers, tickets, enrolments, people }: TrustBook, change: IssuerChange, nowSec: number): void {
  const name = change.kind === "setIssuer" ? change.settings.name : change.issuer;
  const before = issuers.get(name);
  if (change.kind === "setIssuer") issuers.set(name, { ...change.settings, rules: before?.rules ?? new Map<string, PrincipalRule>() });
  else if (change.kind === "setSubject") before?.rules.set(change.rule.pattern, change.rule);
  else if (change.kind === "dropSubject") before?.rules.delete(change.pattern);
  else issuers.delete(name);
  // With another URL it is another issuer, which has vouched for nobody yet.
  const after = issuers.get(name)?.url === before?.url ? issuers.get(name) : undefined;
  if (after === undefined) dropKeyRulesOf(people, name);
  const ruleBySubject = new Map<string, PrincipalRule | null>();
  for (const [id, { issuer, principal }] of tickets) {
    const known = enrolments.get(id);
    if (issuer !== name || known?.revokedSec !== null) continue;
    if (!ruleBySubject.has(principal)) ruleBySubject.set(principal, subjectRuleFor(after, principal));
    if (!covers(ruleBySubject.get(principal) ?? null, known.grants)) enrolments.set(id, { ...known, revokedSec: nowSec });
  }
}
