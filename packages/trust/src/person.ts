/**
 * What the claims of the login provider say about a person.
 *
 * Invariant: only the subject identifies. People can often choose their names, so a name is one
 * plain word, and each record has the subject beside it.
 */
import { hash } from "node:crypto";
import { CfsError } from "@cfs/core";
import { subjectCharsMax } from "./identity-token.ts";

export type Claims = Readonly<Record<string, unknown>>;

export interface Person {
  readonly name: string;
  readonly subject: string;
}

const nameCharsMax = 80;
/** The first one that a person has counts. */
const roleOrder = ["admin", "operator", "tenant-admin:", "viewer"];

/** Of a token that was verified. */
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
  const value = fieldOf(claims, claim) ?? claim.split(".").reduce<unknown>(fieldOf, claims);
  return [value].flat().filter((group) => typeof group === "string");
}

export function bestMapping<Mapping extends Readonly<Record<"group" | "grant", string>>>(
  mappings: readonly Mapping[],
  groups: readonly string[],
): Mapping | undefined {
  const own = mappings.filter(({ group }) => groups.includes(group));
  return roleOrder.flatMap((role) => own.filter(({ grant }) => grant.startsWith(role)))[0];
}
