/**
 * The login provider, the people who came by it, and whose tokens buy short S3 keys. They lie in
 * the trust book.
 *
 * Invariant: a mapping or a rule that goes and comes back has another id, and `serial` only grows.
 * So what has ended stays ended, and no clocks are compared for that.
 */
import type { AccessKeyRecord } from "./access-key-records.ts";

export interface GroupMapping {
  readonly id: string;
  readonly group: string;
  readonly grant: string;
}

export interface LoginProvider {
  readonly issuer: string;
  readonly clientId: string;
  /** Only nodes interpret it. Empty for a public client. */
  readonly sealedSecret: string;
  readonly groupsClaim: string;
  /** With spaces between them. */
  readonly scopes: string;
  /** PEM. Empty: the authorities of the machine. */
  readonly ca: string;
  readonly mappings: readonly GroupMapping[];
}

/** The sign-in of a browser, or the certificate of `cfs login`. */
export interface Login {
  /** That of its identity. */
  readonly id: string;
  readonly subject: string;
  readonly name: string;
  readonly mappingId: string;
  readonly isBrowser: boolean;
  /** The address that it came from. */
  readonly host: string;
  /** That of the book when it began. */
  readonly serial: number;
  readonly sinceSec: number;
  readonly untilSec: number;
  readonly isSignedOut: boolean;
}

/** It ends the logins and short keys of a person that have a lower serial. */
export interface Revocation {
  readonly subject: string;
  readonly serial: number;
  readonly atSec: number;
  /** The person gets no new ones either. */
  readonly isDenied: boolean;
}

export interface KeyRule {
  /** Its name is that of the rule. Short keys act as this one, and derive from its secret. */
  readonly key: AccessKeyRecord;
  /** The name of an issuer. Empty: the login provider. */
  readonly issuer: string;
  /** Groups of the provider, or patterns for the subjects of an issuer. */
  readonly members: readonly string[];
  /** Empty: the client id of the provider, or the audience of the issuer. */
  readonly audience: string;
}

export interface LoginBook {
  provider: LoginProvider | null;
  /** Counts the revocations. */
  serial: number;
  /** By id, the oldest first. */
  readonly logins: Map<string, Login>;
  /** By subject. */
  readonly revocations: Map<string, Revocation>;
  /** By name. */
  readonly keyRules: Map<string, KeyRule>;
}

export const loginsMax: number = 2_000;
/** Of browsers, and of terminals. One more takes the place of the oldest. */
export const loginsPerPerson: number = 16;
export const revocationsMax: number = 1_000;
export const keyRulesMax: number = 256;

export type LoginStep =
  | { readonly kind: "setProvider"; readonly provider: LoginProvider }
  | { readonly kind: "dropProvider" }
  | { readonly kind: "setLogin"; readonly login: Login }
  | { readonly kind: "revokePerson" | "denyPerson" | "allowPerson"; readonly subject: string }
  | { readonly kind: "setKeyRule"; readonly rule: KeyRule }
  | { readonly kind: "dropKeyRule"; readonly name: string };

export function emptyLoginBook(): LoginBook {
  return { provider: null, serial: 0, logins: new Map(), revocations: new Map(), keyRules: new Map() };
}

export function mappingOf({ provider }: LoginBook, { mappingId }: Login): GroupMapping | undefined {
  return provider?.mappings.find(({ id }) => id === mappingId);
}

export type LoginEnd = "expired" | "signedOut" | "revoked" | "unmapped";

/** Null while it counts. The book need not have it: a browser also signs in without a majority. */
export function endOfLogin(book: LoginBook, login: Login, nowSec: number): LoginEnd | null {
  if (nowSec >= login.untilSec) return "expired";
  if (book.logins.get(login.id)?.isSignedOut === true) return "signedOut";
  const revocation = book.revocations.get(login.subject);
  if (revocation !== undefined && (revocation.isDenied || revocation.serial > login.serial)) return "revoked";
  return mappingOf(book, login) === undefined ? "unmapped" : null;
}
