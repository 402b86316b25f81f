/** Random records of who belongs to the cluster, for the tests of binary forms. */
import type { InodeNumber } from "@cfs/core";
import fc from "fast-check";
import type { Arbitrary } from "fast-check";
import { emptyLoginBook } from "../trust/login-records.ts";
import { namedKeyPlace } from "../trust/named-keys.ts";
import type { Tenant } from "../trust/tenant-records.ts";
import type { Enrolment, TokenRecord, TrustBook, TrustChange } from "../trust/trust-records.ts";

const safe: Arbitrary<number> = fc.maxSafeNat();
const hex = (count: number): Arbitrary<string> =>
  fc.uint8Array({ minLength: count, maxLength: count }).map((bytes) => Buffer.from(bytes).toString("hex"));
const roles = fc.constantFrom("node" as const, "client" as const);
const grants = fc.array(fc.string({ maxLength: 8 }), { maxLength: 3 });

const tokens: Arbitrary<TokenRecord> = fc.record({
  hash: hex(32),
  role: roles,
  grants,
  createdSec: safe,
  untilSec: safe,
  usedBy: fc.oneof(fc.constant(""), hex(16)),
});

const enrolments: Arbitrary<Enrolment> = fc.record({
  id: hex(16),
  role: roles,
  grants,
  name: fc.string(),
  sinceSec: safe,
  keyring: hex(8),
  untilSec: safe,
  revokedSec: fc.option(safe, { nil: null }),
});

const limits = { bytesPerSec: safe, opsPerSec: safe, weight: safe, latencyMs: safe };
const tenants: Arbitrary<Tenant> = fc.record({
  id: hex(16),
  name: fc.string(),
  root: safe as Arbitrary<InodeNumber>,
  path: fc.string(),
  createdSec: safe,
  ...limits,
});

const rates = fc.record({ key: fc.string(), name: fc.string(), ...limits });

const accessKeys = fc.record({
  id: fc.string(),
  name: fc.string(),
  uid: safe,
  gid: safe,
  groups: fc.array(safe, { maxLength: 3 }),
  tenantId: fc.oneof(fc.constant(""), hex(16)),
  isReadOnly: fc.boolean(),
  createdSec: safe,
  sealed: fc.string(),
});

const rules = fc.record({ pattern: fc.string(), grants, isDenied: fc.boolean() });
const tickets = fc.record({ principal: fc.string(), untilSec: safe });
const identities = fc.record({ principal: fc.string(), untilSec: safe, issuer: fc.string() });
const settings = { name: fc.string(), url: fc.string(), audience: fc.string(), keys: fc.string(), keysUrl: fc.string(), ca: fc.string() };
const ruleMaps = fc.array(rules, { maxLength: 1 }).map((list) => new Map(list.map((one) => [one.pattern, one])));

const text = fc.string();
const versions = fc.array(fc.record({ id: text, sealed: text }), { maxLength: 2 });
const namedKeys = fc.record({ name: text, tenantId: text, isDisabled: fc.boolean(), createdSec: safe, versions });
const mappings = fc.array(fc.record({ id: text, group: text, grant: text }), { maxLength: 2 });
const providers = fc.record({ issuer: text, clientId: text, sealedSecret: text, groupsClaim: text, scopes: text, ca: text, mappings });
const logins = fc.record({
  id: text,
  subject: text,
  name: text,
  mappingId: text,
  isBrowser: fc.boolean(),
  host: text,
  serial: safe,
  sinceSec: safe,
  untilSec: safe,
  isSignedOut: fc.boolean(),
});
const keyRules = fc.record({ key: accessKeys, issuer: text, members: grants, audience: text });
const loginBooks = fc.record({
  provider: fc.option(providers),
  serial: safe,
  logins: logins.map((one) => new Map([[one.id, one]])),
  revocations: fc.record({ subject: text, serial: safe, atSec: safe, isDenied: fc.boolean() }).map((one) => new Map([[one.subject, one]])),
  keyRules: keyRules.map((one) => new Map([[one.key.name, one]])),
});
const loginSteps = fc.oneof(
  fc.record({ kind: fc.constant("setProvider" as const), provider: providers }),
  fc.record({ kind: fc.constant("dropProvider" as const) }),
  fc.record({ kind: fc.constant("setLogin" as const), login: logins }),
  fc.record({ kind: fc.constantFrom("revokePerson" as const, "denyPerson" as const, "allowPerson" as const), subject: text }),
  fc.record({ kind: fc.constant("setKeyRule" as const), rule: keyRules }),
  fc.record({ kind: fc.constant("dropKeyRule" as const), name: text }),
);

export const trustBooks: Arbitrary<TrustBook> = fc.record({
  people: fc.oneof(fc.constant(null).map(emptyLoginBook), loginBooks),
  issuers: fc
    .array(fc.record({ ...settings, rules: ruleMaps }), { maxLength: 1 })
    .map((list) => new Map(list.map((one) => [one.name, one]))),
  principals: ruleMaps,
  gossipKey: fc.oneof(fc.constant(""), hex(32)),
  namedKeys: fc.array(namedKeys, { maxLength: 1 }).map((list) => new Map(list.map((one) => [namedKeyPlace(one), one]))),
  tickets: fc.array(fc.tuple(hex(16), fc.oneof(tickets, identities)), { maxLength: 2 }).map((list) => new Map(list)),
  accessKeys: fc.array(accessKeys, { maxLength: 2 }).map((list) => new Map(list.map((one) => [one.id, one]))),
  sites: fc.array(fc.tuple(hex(16), fc.string()), { maxLength: 2 }).map((list) => new Map(list)),
  tokens: fc.array(tokens, { maxLength: 4 }).map((list) => new Map(list.map((token) => [token.hash, token]))),
  enrolments: fc.array(enrolments, { maxLength: 4 }).map((list) => new Map(list.map((one) => [one.id, one]))),
  audited: fc.array(fc.tuple(hex(16), safe), { maxLength: 4 }).map((list) => new Map(list)),
  keyring: fc.option(fc.record({ label: hex(8), text: fc.string() })),
  rates: fc.array(rates, { maxLength: 2 }).map((list) => new Map(list.map((one) => [one.key, one]))),
  tenants: fc.array(tenants, { maxLength: 2 }).map((list) => new Map(list.map((one) => [one.id, one]))),
});

export const trustChanges: Arbitrary<TrustChange> = fc.oneof(
  fc.record({ kind: fc.constant("login" as const), step: loginSteps }),
  fc.record({ kind: fc.constant("addToken" as const), token: tokens }),
  fc.record({ kind: fc.constant("dropToken" as const), hash: hex(32) }),
  fc.record({ kind: fc.constant("enrol" as const), tokenHash: fc.option(hex(32), { nil: null }), enrolment: enrolments }),
  fc.record({ kind: fc.constant("renew" as const), id: hex(16), untilSec: safe, keyring: hex(8) }),
  fc.record({ kind: fc.constant("keyring" as const), before: hex(8), keyring: fc.record({ label: hex(8), text: fc.string() }) }),
  fc.record({ kind: fc.constant("audit" as const), node: hex(16), after: safe, lines: fc.array(fc.string()) }),
  fc.record({ kind: fc.constant("revoke" as const), id: hex(16) }),
  fc.record({ kind: fc.constant("addKey" as const), key: accessKeys }),
  fc.record({ kind: fc.constant("setNamedKey" as const), key: namedKeys }),
  fc.record({ kind: fc.constant("setGossipKey" as const), key: hex(32) }),
  fc.record({ kind: fc.constant("dropKey" as const), id: fc.string() }),
  fc.record({ kind: fc.constant("setSite" as const), id: hex(16), text: fc.string() }),
  fc.record({ kind: fc.constant("setPrincipal" as const), rule: rules }),
  fc.record({ kind: fc.constant("dropPrincipal" as const), pattern: fc.string() }),
  fc.record({ kind: fc.constant("enrolByTicket" as const), ticket: tickets, enrolment: enrolments }),
  fc.record({ kind: fc.constant("enrolByIdentity" as const), ticket: identities, enrolment: enrolments }),
  fc.record({ kind: fc.constant("setIssuer" as const), settings: fc.record(settings) }),
  fc.record({ kind: fc.constant("dropIssuer" as const), issuer: fc.string() }),
  fc.record({ kind: fc.constant("setSubject" as const), issuer: fc.string(), rule: rules }),
  fc.record({ kind: fc.constant("dropSubject" as const), issuer: fc.string(), pattern: fc.string() }),
  fc.record({ kind: fc.constant("setRate" as const), entry: rates }),
  fc.record({ kind: fc.constant("addTenant" as const), tenant: tenants }),
  fc.record({ kind: fc.constant("moveTenant" as const), id: hex(16), root: fc.nat().map((ino) => ino as InodeNumber), path: fc.string() }),
  fc.record({ kind: fc.constant("limitTenant" as const), id: hex(16), limits: fc.record(limits) }),
  fc.record({ kind: fc.constant("dropTenant" as const), id: hex(16) }),
);
