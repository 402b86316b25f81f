/**
 * What the claims of the login provider say about a person.
 *
 * Invariant: only the subject identifies. People can often choose their names, so a name is one
 * plain word, and each record has the subject beside it.
 */
import { hash } from "node:crypto";
import { CfsError } from "@cfs/core";
import { shownClaim, subjectCharsMax } from "./identity-token.ts";

export type Claims = Readonly<Record<string, unknown>>;

export interface Person {
  readonly name: string;
  readonly subject: string;
}

const nameCharsMax = 80;
/** The first one that a person has counts. */
const roleOrder = ["admin", "operator", "tenant-admin:", "viewer"];

/** Of a token that was verified, or that the provider itself has just sent. */
export async function claimsIn(token: string): Promise<Claims> {
  return (await import("jose")).decodeJwt(token);
}

export function personOf({ sub: subject, email, email_verified: isVerified, preferred_username: username }: Claims): Person {
  if (typeof subject !== "string" || subject.length > subjectCharsMax || !/^\P{C}+$/u.test(subject))
    throw new CfsError("INVALID", `the subject of a person has 1 to ${subjectCharsMax} visible characters`);
  const name = [isVerified === true ? email : "", username].find((one): one is string => typeof one === "string" && one !== "") ?? subject;
  return { subject, name: name.slice(0, nameCharsMax).replaceAll(/[^\p{L}\p{N}@.+-]/gu, "_") };
}

/** For the audit log and for events. */
export function personName({ name, subject }: Person): string {
  return `${name} [subject ${subject}]`;
}

/** The gateway of a tenant learns of revocations, and need not learn whose they are. */
export function personHash(subject: string): string {
  return hash("sha256", subject).slice(0, 32);
}

function fieldOf(value: unknown, name: string): unknown {
  return typeof value === "object" && value !== null && Object.hasOwn(value, name) ? (value as Claims)[name] : undefined;
}

/** `claim`: a name, or a path such as realm_access.roles. */
export function groupsOf(claims: Claims, claim: string): string[] {
  // Google has no groups, so addresses get the roles there. Anybody can state an address.
  if (claim === "email" && String(claims["email_verified"]) === "false") return [];
  const value = fieldOf(claims, claim) ?? claim.split(".").reduce<unknown>(fieldOf, claims);
  return [value].flat().filter((group) => typeof group === "string");
}

/** Entra ID then sends only a link to them. */
export function hasTooManyGroups(claims: Claims, claim: string): boolean {
  return fieldOf(claims["_claim_names"], claim) !== undefined || (claim === "groups" && claims["hasgroups"] === true);
}

/** For an account without groups. `why` follows its name. */
export function whyNoGroups(claims: Claims, claim: string): Readonly<Record<"why" | "next", string>> {
  if (hasTooManyGroups(claims, claim)) {
    const next = "an administrator can let it send only the groups that are assigned to cfs, or map app roles: --groups-claim roles";
    return { why: "is in so many groups that the provider has left them out", next };
  }
  const others = ["groups", "roles", "realm_access.roles", "hd", "email"].filter((name) => groupsOf(claims, name).length > 0);
  const instead = others.length > 0 ? `, or give --groups-claim one that it has: ${others.join(", ")}` : "";
  return {
    why: `has no groups in the claim ${shownClaim(claim)}`,
    next: `ask an administrator to let the provider send that claim${instead}`,
  };
}

export function bestMapping<Mapping extends Readonly<Record<"group" | "grant", string>>>(
  mappings: readonly Mapping[],
  groups: readonly string[],
): Mapping | undefined {
  const own = mappings.filter(({ group }) => groups.includes(group));
  return roleOrder.flatMap((role) => own.filter(({ grant }) => grant.startsWith(role)))[0];
}
