/** Names of Kerberos as people type them. */
import { principalProblem } from "@cfs/trust";
import { UsageError } from "./parse.ts";

/** NAME@REALM, where `*` may stand for a part of the name. */
export function parsePrincipals(text: string): string {
  const problem = principalProblem(text.trim());
  if (problem !== null) throw new UsageError(problem);
  return text.trim();
}

export function parsePrincipal(text: string): string {
  if (text.includes("*")) throw new UsageError("expected one principal without *; rules for many belong into auth_to_local of krb5.conf");
  return parsePrincipals(text);
}

export const smallRealmNote = "most realms are in capitals, and capitals matter; compare the name with that in: klist";

/** Such a realm is valid, but mostly a typo. */
export function hasSmallRealm(principal: string): boolean {
  return /@.*[a-z]/.test(principal);
}
