/** Tokens and certificates as tables for people. */
import type { EnrolmentRecord, PrincipalRuleInfo, Tenant, Token, WireRole } from "@cfs/api";
import { formatCount, shownGrant, shownText } from "@cfs/core";
import type { Ui } from "../output/output.ts";

const wordByRole: Readonly<Record<WireRole, string>> = { ROLE_UNSPECIFIED: "unknown", ROLE_NODE: "node", ROLE_CLIENT: "client" };

/** Seconds since 1970 as local date and time. */
export function dateText(sec: number): string {
  const date = new Date(sec * 1000);
  const two = (value: number): string => String(value).padStart(2, "0");
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} ${two(date.getHours())}:${two(date.getMinutes())}`;
}

/** A tenant that was removed keeps its id. */
export function grantsText(grants: readonly string[], tenants: readonly Tenant[]): string {
  return grants.map((grant) => shownGrant(grant, tenants)).join(",");
}

/** Of a rule for principals or for subjects. */
export function ruleCells({ pattern, isDenied, grants, machines }: PrincipalRuleInfo, tenants: readonly Tenant[]): string[] {
  return [shownText(pattern), isDenied ? "denied" : "allowed", grantsText(grants, tenants), formatCount(machines)];
}

export function lostText(count: number): string {
  return `${count <= 0 ? "no machine has" : count === 1 ? "1 machine has" : `${formatCount(count)} machines have`} lost access`;
}

export function printTokens(tokens: readonly Token[], tenants: readonly Tenant[], nowSec: number, ui: Ui): void {
  ui.table(
    ["token", "for", "grants", "until", "state"],
    tokens.map(({ id, role, grants, until, usedBy }) => [
      id,
      wordByRole[role],
      grantsText(grants, tenants),
      dateText(until),
      usedBy === "" ? (until <= nowSec ? "expired" : "unused") : `used by ${usedBy.slice(0, 8)}`,
    ]),
  );
}

export function printEnrolments(enrolments: readonly EnrolmentRecord[], tenants: readonly Tenant[], ui: Ui): void {
  ui.table(
    ["certificate", "for", "grants", "since", "machine", ""],
    enrolments.map(({ id, role, grants, since, name, principal, revoked }) => [
      id.slice(0, 8),
      wordByRole[role],
      grantsText(grants, tenants),
      dateText(since),
      shownText(principal === "" ? name : `${name} (${principal})`),
      revoked === 0 ? "" : ui.paint("red", `revoked ${dateText(revoked)}`),
    ]),
  );
}
