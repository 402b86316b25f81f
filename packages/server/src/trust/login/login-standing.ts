/** Who the owner of a login is, and why it has ended. */
import type { LoginInfo } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { endOfLogin, mappingOf } from "@cfs/namespace";
import type { Login, LoginBook, LoginEnd, TrustBook } from "@cfs/namespace";
import { administeredTenantOf, isGrant, personName } from "@cfs/trust";
import type { PeerIdentity } from "@cfs/trust";

const textByEnd: Readonly<Record<LoginEnd, readonly [ErrorCode, string]>> = {
  expired: ["KEY_EXPIRED", "its time is over"],
  signedOut: ["KEY_EXPIRED", "the person has signed out"],
  revoked: ["KEY_REVOKED", "an administrator has revoked it"],
  unmapped: ["KEY_REVOKED", "its group has lost that role, or the cluster no longer has its provider"],
};

/** Null while it counts. */
export function loginStanding(people: LoginBook, login: Login, nowSec: number): CfsError | null {
  const end = endOfLogin(people, login, nowSec);
  if (end === null) return null;
  const [code, why] = textByEnd[end];
  return new CfsError(code, `the login of ${personName(login)} has ended: ${why}`);
}

export function identityOfLogin(people: LoginBook, login: Login): PeerIdentity {
  const grants = [mappingOf(people, login)?.grant ?? ""].filter(isGrant);
  return withPerson({ role: "client", id: login.id, grants }, login);
}

export function withPerson(identity: PeerIdentity, login: Login | undefined): PeerIdentity {
  return login === undefined ? identity : { ...identity, person: login.name, subject: login.subject };
}

/** With the name of a tenant in place of its id. */
export function roleText({ tenants }: TrustBook, grant: string): string {
  const tenant = tenants.get(administeredTenantOf([grant]) ?? "");
  return tenant === undefined ? grant : `tenant-admin:${tenant.name}`;
}

export function loginInfo(book: TrustBook, login: Login): LoginInfo {
  const { name, subject, isBrowser, host, sinceSec: since, untilSec: until } = login;
  return { name, subject, role: roleText(book, mappingOf(book.people, login)?.grant ?? ""), isBrowser, host, since, until };
}
