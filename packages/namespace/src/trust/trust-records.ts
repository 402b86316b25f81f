/**
 * Who belongs to the cluster, as all nodes agree on it: tokens that let somebody in, and machines
 * that came in. A part of the state of the first shard.
 *
 * Invariant: a client that is not listed as enrolled, and whoever is revoked, has no access,
 * whatever certificate it shows.
 */
import type { AccessKeyChange, AccessKeyRecord } from "./access-key-records.ts";
import type { Issuer, IssuerChange } from "./issuer-records.ts";
import type { LoginBook, LoginStep } from "./login-records.ts";
import type { NamedKeyChange, NamedKeyRecord } from "./named-keys.ts";
import type { PrincipalChange, PrincipalRule, TicketRecord } from "./principal-records.ts";
import type { RateChange, RateEntry } from "./rate-records.ts";
import type { SiteChange } from "./site-records.ts";
import type { Tenant, TenantChange } from "./tenant-records.ts";

export type EnrolledRole = "node" | "client";

export interface TokenRecord {
  /** SHA-256 of its secret, 64 hex digits. */
  readonly hash: string;
  readonly role: EnrolledRole;
  readonly grants: readonly string[];
  readonly createdSec: number;
  readonly untilSec: number;
  /** Which enrolment it was used for; empty before. A token is good for one. */
  readonly usedBy: string;
}

export interface Enrolment {
  /** 32 hex digits; a node's is its node id. */
  readonly id: string;
  readonly role: EnrolledRole;
  readonly grants: readonly string[];
  /** For people: the name of the machine. */
  readonly name: string;
  readonly sinceSec: number;
  /** From then on it counts as away for long (`enrolledUntil` in trust). It stays a member. */
  readonly untilSec: number;
  readonly revokedSec: number | null;
  /** The label of the keyring that came with its newest certificate. */
  readonly keyring: string;
}

/** The authorities of the cluster. Only nodes interpret the text (keyring.ts in trust). */
export interface KeyringRecord {
  readonly label: string;
  readonly text: string;
}

export interface TrustBook {
  /** By hash. */
  readonly tokens: Map<string, TokenRecord>;
  /** By id. */
  readonly enrolments: Map<string, Enrolment>;
  /** By node id: the number of the last line of its audit log that the shard has. */
  readonly audited: Map<string, number>;
  /** Null before the first rotation: then the secrets of each node name the only authority. */
  keyring: KeyringRecord | null;
  /** By id. */
  readonly tenants: Map<string, Tenant>;
  /** By key. */
  readonly rates: Map<string, RateEntry>;
  /** By id. */
  readonly accessKeys: Map<string, AccessKeyRecord>;
  /** By `namedKeyPlace`. */
  readonly namedKeys: Map<string, NamedKeyRecord>;
  readonly sites: Map<string, string>;
  /** By pattern. */
  readonly principals: Map<string, PrincipalRule>;
  /** By the id of the enrolment. */
  readonly tickets: Map<string, TicketRecord>;
  /** By name. */
  readonly issuers: Map<string, Issuer>;
  readonly people: LoginBook;
  /** The secret of the gossip between servers without certificates. Empty until they need one. */
  gossipKey: string;
}

/** The first version in which servers without certificates have a secret for their gossip. */
export const rulesWithGossipKey: number = 13;

/** The whole book is one record. */
export const tokensMax = 1_000;
export const enrolmentsMax = 10_000;
/** The shard keeps so many of the newest audit lines of each node. */
export const auditLinesMax = 10_000;

/** Makes the enrolment, or renews it. */
export interface EnrolByTicket {
  /** The second one if the ticket has an issuer. */
  readonly kind: "enrolByTicket" | "enrolByIdentity";
  readonly enrolment: Enrolment;
  readonly ticket: TicketRecord;
}

export type TrustChange =
  | { readonly kind: "addToken"; readonly token: TokenRecord }
  | { readonly kind: "dropToken"; readonly hash: string }
  /** With a token, which is used up; null: for the first machines of a cluster. */
  | { readonly kind: "enrol"; readonly tokenHash: string | null; readonly enrolment: Enrolment }
  | { readonly kind: "renew"; readonly id: string; readonly untilSec: number; readonly keyring: string }
  /** `before`: the label of the keyring that it replaces. */
  | { readonly kind: "keyring"; readonly before: string; readonly keyring: KeyringRecord }
  /** The lines of a node's audit log that follow the line with the number `after`. */
  | { readonly kind: "audit"; readonly node: string; readonly after: number; readonly lines: readonly string[] }
  | { readonly kind: "revoke"; readonly id: string }
  /** The first one stays. */
  | { readonly kind: "setGossipKey"; readonly key: string }
  | { readonly kind: "login"; readonly step: LoginStep }
  | AccessKeyChange
  | NamedKeyChange
  | EnrolByTicket
  | IssuerChange
  | PrincipalChange
  | SiteChange
  | RateChange
  | TenantChange;

/** A command of the server. Tokens that ended before `nowSec` are forgotten on the way. */
export interface ChangeTrust {
  readonly type: "changeTrust";
  readonly nowSec: number;
  readonly change: TrustChange;
}
