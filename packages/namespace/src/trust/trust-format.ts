/**
 * Binary form of the trust book (key K) and of the command that changes it. v = varint.
 *
 *     book        | version 2 | count v | token | … | count v | enrolment | … |
 *                 | count v | node 16, last audit line v | … | keyring 0 or 1, label, text |
 *                 version 3, only with tenants or rates: | count v | tenant | … | count v | rate | … |
 *                 version 4, only with access keys, goes on: | count v | access key | … |
 *                 version 5, only with sites, goes on: | count v | id, text | … |
 *                 version 6, only with Kerberos: | count v | rule | … | count v | id 16, ticket | … |
 *                 version 7, only with issuers: | count v | issuer, count v, rule … | … |
 *                 | count v | id 16, ticket, name of its issuer | … |
 *                 version 8, only with logins, goes on as login-format.ts says
 *                 version 9, only with named keys, goes on: | count v | named key | … |
 *                 version 10, only with a key for the gossip, goes on: | key |
 *     issuer      | name | url | audience | keys | url of the keys | authorities |
 *     rule        | pattern | grants | denied 1 |
 *     ticket      | principal | until v |
 *     access key  | id | name | uid v | gid v | count v | group v | … | tenant 0 or 1, id 16 |
 *                 | read-only 1 | created v | sealed secret |
 *     rate        | key | name | limits |
 *     tenant      | id 16 | name | root v | path | created v | limits |
 *     limits      | bytes a second v | operations a second v | weight v | latency in ms v |
 *     token       | hash 32 | role 1 | grants | created v | until v | used by 0 or 1, id 16 |
 *     enrolment   | id 16 | role 1 | grants | name | since v | until v | revoked 0 or 1, time v |
 *                 | label of its keyring |
 *     grants      | count v | name | …
 *     command     | now v | kind 1 | as the kind says |
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { readList } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";
import { idBytes, readHex, readKey, readOptional, readTexts, writeHex, writeKey, writeTexts } from "./field-format.ts";
import type { Issuer, IssuerSettings } from "./issuer-records.ts";
import { isUnused, readLoginBook, readLoginStep, writeLoginBook, writeLoginStep } from "./login-format.ts";
import { emptyLoginBook } from "./login-records.ts";
import { namedKeyPlace, readNamedKey, writeNamedKey } from "./named-keys.ts";
import type { PrincipalRule, TicketRecord } from "./principal-records.ts";
import type { RateEntry } from "./rate-records.ts";
import type { Tenant, TenantLimits } from "./tenant-records.ts";
import type { ChangeTrust, EnrolledRole, Enrolment, TokenRecord, TrustBook, TrustChange } from "./trust-records.ts";

const plainVersion = 2;
const tenantVersion = 3;
const keyVersion = 4;
const siteVersion = 5;
const kerberosVersion = 6;
const issuerVersion = 7;
const loginVersion = 8;
const namedKeyVersion = 9;
const gossipVersion = 10;
const hashBytes = 32;
const shared = new ByteWriter(1024);
/** The numbers are on disk: never changed. */
const roles: readonly EnrolledRole[] = ["node", "client"];
const kinds: readonly TrustChange["kind"][] = [
  "addToken",
  "dropToken",
  "enrol",
  "renew",
  "revoke",
  "keyring",
  "audit",
  "addTenant",
  "limitTenant",
  "dropTenant",
  "setRate",
  "addKey",
  "dropKey",
  "setSite",
  "setPrincipal",
  "dropPrincipal",
  "enrolByTicket",
  "moveTenant",
  "setIssuer",
  "dropIssuer",
  "setSubject",
  "dropSubject",
  "enrolByIdentity",
  "login",
  "setNamedKey",
  "setGossipKey",
];

function readRole(reader: ByteReader): EnrolledRole {
  return roles[reader.u8()] ?? corrupt("a role is out of range");
}

function writeToken(writer: ByteWriter, token: TokenRecord): void {
  writeHex(writer, token.hash).u8(roles.indexOf(token.role));
  writeTexts(writer, token.grants);
  writer
    .varint(token.createdSec)
    .varint(token.untilSec)
    .u8(token.usedBy === "" ? 0 : 1);
  writeHex(writer, token.usedBy);
}

function readToken(reader: ByteReader): TokenRecord {
  return {
    hash: readHex(reader, hashBytes),
    role: readRole(reader),
    grants: readTexts(reader),
    createdSec: reader.varint(),
    untilSec: reader.varint(),
    usedBy: readOptional(reader, () => readHex(reader, idBytes)) ?? "",
  };
}

function writeEnrolment(writer: ByteWriter, enrolment: Enrolment): void {
  writeHex(writer, enrolment.id).u8(roles.indexOf(enrolment.role));
  writeTexts(writer, enrolment.grants);
  writer.utf8(enrolment.name).varint(enrolment.sinceSec).varint(enrolment.untilSec);
  if (enrolment.revokedSec === null) writer.u8(0);
  else writer.u8(1).varint(enrolment.revokedSec);
  writer.utf8(enrolment.keyring);
}

function readEnrolment(reader: ByteReader): Enrolment {
  return {
    id: readHex(reader, idBytes),
    role: readRole(reader),
    grants: readTexts(reader),
    name: reader.utf8(),
    sinceSec: reader.varint(),
    untilSec: reader.varint(),
    revokedSec: readOptional(reader, () => reader.varint()),
    keyring: reader.utf8(),
  };
}

function writeLimits(writer: ByteWriter, { bytesPerSec, opsPerSec, weight, latencyMs }: TenantLimits): void {
  writer.varint(bytesPerSec).varint(opsPerSec).varint(weight).varint(latencyMs);
}

function readLimits(reader: ByteReader): TenantLimits {
  return { bytesPerSec: reader.varint(), opsPerSec: reader.varint(), weight: reader.varint(), latencyMs: reader.varint() };
}

function writeTenant(writer: ByteWriter, tenant: Tenant): void {
  writeLimits(writeHex(writer, tenant.id).utf8(tenant.name).varint(tenant.root).latin1(tenant.path).varint(tenant.createdSec), tenant);
}

function readTenant(reader: ByteReader): Tenant {
  return {
    id: readHex(reader, idBytes),
    name: reader.utf8(),
    root: reader.varint() as InodeNumber,
    path: reader.latin1(),
    createdSec: reader.varint(),
    ...readLimits(reader),
  };
}

function writeRate(writer: ByteWriter, entry: RateEntry): void {
  writeLimits(writer.utf8(entry.key).utf8(entry.name), entry);
}

function readRate(reader: ByteReader): RateEntry {
  return { key: reader.utf8(), name: reader.utf8(), ...readLimits(reader) };
}

function writeRule(writer: ByteWriter, { pattern, grants, isDenied }: PrincipalRule): void {
  writeTexts(writer.utf8(pattern), grants);
  writer.u8(Number(isDenied));
}

function readRule(reader: ByteReader): PrincipalRule {
  return { pattern: reader.utf8(), grants: readTexts(reader), isDenied: readOptional(reader, () => true) ?? false };
}

function writeTicket(writer: ByteWriter, { principal, untilSec, issuer }: TicketRecord): ByteWriter {
  writer.utf8(principal).varint(untilSec);
  return issuer === undefined ? writer : writer.utf8(issuer);
}

function readTicket(reader: ByteReader): TicketRecord {
  return { principal: reader.utf8(), untilSec: reader.varint() };
}

function readIdentityTicket(reader: ByteReader): TicketRecord {
  return { ...readTicket(reader), issuer: reader.utf8() };
}

function writeTickets(writer: ByteWriter, tickets: readonly (readonly [string, TicketRecord])[]): void {
  writer.varint(tickets.length);
  for (const [id, ticket] of tickets) writeTicket(writeHex(writer, id), ticket);
}

function readTickets(reader: ByteReader, read: typeof readTicket): (readonly [string, TicketRecord])[] {
  return readList(reader, reader.varint(), () => [readHex(reader, idBytes), read(reader)] as const);
}

function writeSettings(writer: ByteWriter, { name, url, audience, keys, keysUrl, ca }: IssuerSettings): ByteWriter {
  return writer.utf8(name).utf8(url).utf8(audience).utf8(keys).utf8(keysUrl).utf8(ca);
}

function readSettings(reader: ByteReader): IssuerSettings {
  return {
    name: reader.utf8(),
    url: reader.utf8(),
    audience: reader.utf8(),
    keys: reader.utf8(),
    keysUrl: reader.utf8(),
    ca: reader.utf8(),
  };
}

function readIssuer(reader: ByteReader): Issuer {
  return { ...readSettings(reader), rules: new Map(readList(reader, reader.varint(), readRule).map((one) => [one.pattern, one])) };
}

export function emptyTrustBook(): TrustBook {
  return {
    tokens: new Map(),
    enrolments: new Map(),
    audited: new Map(),
    keyring: null,
    tenants: new Map(),
    rates: new Map(),
    accessKeys: new Map(),
    namedKeys: new Map(),
    sites: new Map(),
    principals: new Map(),
    tickets: new Map(),
    issuers: new Map(),
    people: emptyLoginBook(),
    gossipKey: "",
  };
}

/** The oldest one that has room for all, so that earlier releases can read it. */
function versionOf({ tenants, rates, accessKeys, sites, principals, tickets, issuers, people, namedKeys, gossipKey }: TrustBook): number {
  if (gossipKey !== "") return gossipVersion;
  if (namedKeys.size > 0) return namedKeyVersion;
  if (!isUnused(people)) return loginVersion;
  if (issuers.size > 0 || [...tickets.values()].some(({ issuer }) => issuer !== undefined)) return issuerVersion;
  if (principals.size + tickets.size > 0) return kerberosVersion;
  return sites.size > 0 ? siteVersion : accessKeys.size > 0 ? keyVersion : tenants.size + rates.size > 0 ? tenantVersion : plainVersion;
}

export function encodeTrustBook(book: TrustBook): Uint8Array {
  const { tokens, enrolments, audited, keyring, tenants, rates, accessKeys, sites, principals, tickets, issuers } = book;
  const version = versionOf(book);
  shared.begin().u8(version);
  shared.list([...tokens.values()], writeToken);
  shared.list([...enrolments.values()], writeEnrolment);
  shared.varint(audited.size);
  for (const [node, seq] of audited) writeHex(shared, node).varint(seq);
  if (keyring === null) shared.u8(0);
  else shared.u8(1).utf8(keyring.label).utf8(keyring.text);
  if (version === plainVersion) return shared.take();
  shared.list([...tenants.values()], writeTenant);
  shared.list([...rates.values()], writeRate);
  if (version === tenantVersion) return shared.take();
  shared.list([...accessKeys.values()], writeKey);
  if (version === keyVersion) return shared.take();
  shared.varint(sites.size);
  for (const [id, text] of sites) shared.utf8(id).utf8(text);
  if (version === siteVersion) return shared.take();
  shared.list([...principals.values()], writeRule);
  const { ofKerberos = [], ofIssuers = [] } = Object.groupBy(tickets, ([, { issuer }]) =>
    issuer === undefined ? "ofKerberos" : "ofIssuers",
  );
  writeTickets(shared, ofKerberos);
  if (version === kerberosVersion) return shared.take();
  shared.varint(issuers.size);
  for (const issuer of issuers.values()) {
    writeSettings(shared, issuer).list([...issuer.rules.values()], writeRule);
  }
  writeTickets(shared, ofIssuers);
  if (version >= loginVersion) writeLoginBook(shared, book.people);
  if (version >= namedKeyVersion) shared.list([...book.namedKeys.values()], writeNamedKey);
  if (version >= gossipVersion) shared.utf8(book.gossipKey);
  return shared.take();
}

export function decodeTrustBook(bytes: Uint8Array): TrustBook {
  const reader = new ByteReader(bytes, "the trust book");
  const version = reader.u8();
  if (version < plainVersion || version > gossipVersion) corrupt("the trust book has an unknown version");
  const tokens = readList(reader, reader.varint(), readToken);
  const enrolments = readList(reader, reader.varint(), readEnrolment);
  const audited = new Map(readList(reader, reader.varint(), () => [readHex(reader, idBytes), reader.varint()] as const));
  const keyring = readOptional(reader, () => ({ label: reader.utf8(), text: reader.utf8() }));
  const tenants = version === plainVersion ? [] : readList(reader, reader.varint(), readTenant);
  const rates = version === plainVersion ? [] : readList(reader, reader.varint(), readRate);
  const accessKeys = version >= keyVersion ? readList(reader, reader.varint(), readKey) : [];
  const sites = version >= siteVersion ? readList(reader, reader.varint(), () => [reader.utf8(), reader.utf8()] as const) : [];
  const principals = version >= kerberosVersion ? readList(reader, reader.varint(), readRule) : [];
  const tickets = version >= kerberosVersion ? readTickets(reader, readTicket) : [];
  const issuers = version >= issuerVersion ? readList(reader, reader.varint(), readIssuer) : [];
  const ofIssuers = version >= issuerVersion ? readTickets(reader, readIdentityTicket) : [];
  const people = version >= loginVersion ? readLoginBook(reader) : emptyLoginBook();
  const namedKeys = version >= namedKeyVersion ? readList(reader, reader.varint(), readNamedKey) : [];
  const gossipKey = version >= gossipVersion ? reader.utf8() : "";
  reader.end();
  return {
    people,
    gossipKey,
    tokens: new Map(tokens.map((token) => [token.hash, token])),
    enrolments: new Map(enrolments.map((one) => [one.id, one])),
    audited,
    keyring,
    tenants: new Map(tenants.map((one) => [one.id, one])),
    rates: new Map(rates.map((one) => [one.key, one])),
    accessKeys: new Map(accessKeys.map((one) => [one.id, one])),
    namedKeys: new Map(namedKeys.map((one) => [namedKeyPlace(one), one])),
    sites: new Map(sites),
    principals: new Map(principals.map((one) => [one.pattern, one])),
    tickets: new Map([...tickets, ...ofIssuers]),
    issuers: new Map(issuers.map((one) => [one.name, one])),
  };
}

/**
 * What a new cluster takes over from this book: the tenants, the rules for principals, the issuers,
 * the login provider, the named keys, and the rates that belong to no certificate.
 * Null if that is nothing.
 */
export function bequeathedTrust(bytes: Uint8Array): Uint8Array | null {
  const book = decodeTrustBook(bytes);
  const rates = new Map([...book.rates].filter(([key]) => !/^client:[0-9a-f]{32}$/.test(key)));
  const { tenants, principals, issuers, namedKeys } = book;
  const { provider, serial, revocations } = book.people;
  const people = { ...emptyLoginBook(), provider, serial, revocations };
  if (tenants.size + principals.size + issuers.size + rates.size + namedKeys.size === 0 && isUnused(people)) return null;
  return encodeTrustBook({ ...emptyTrustBook(), tenants, principals, issuers, rates, people, namedKeys });
}

export function writeChangeTrust(writer: ByteWriter, { nowSec, change }: ChangeTrust): void {
  writer.varint(nowSec).u8(kinds.indexOf(change.kind));
  switch (change.kind) {
    case "login":
      return writeLoginStep(writer, change.step);
    case "addToken":
      return writeToken(writer, change.token);
    case "dropToken":
      return void writeHex(writer, change.hash);
    case "enrol":
      writer.u8(change.tokenHash === null ? 0 : 1);
      writeHex(writer, change.tokenHash ?? "");
      return writeEnrolment(writer, change.enrolment);
    case "renew":
      return void writeHex(writer, change.id).varint(change.untilSec).utf8(change.keyring);
    case "keyring":
      return void writer.utf8(change.before).utf8(change.keyring.label).utf8(change.keyring.text);
    case "audit":
      return writeTexts(writeHex(writer, change.node).varint(change.after), change.lines);
    case "revoke":
    case "dropTenant":
      return void writeHex(writer, change.id);
    case "addKey":
      return writeKey(writer, change.key);
    case "setNamedKey":
      return writeNamedKey(writer, change.key);
    case "dropKey":
      return void writer.utf8(change.id);
    case "setGossipKey":
      return void writer.utf8(change.key);
    case "setSite":
      return void writer.utf8(change.id).utf8(change.text);
    case "setPrincipal":
      return writeRule(writer, change.rule);
    case "dropPrincipal":
      return void writer.utf8(change.pattern);
    case "setIssuer":
      return void writeSettings(writer, change.settings);
    case "dropIssuer":
      return void writer.utf8(change.issuer);
    case "setSubject":
      return writeRule(writer.utf8(change.issuer), change.rule);
    case "dropSubject":
      return void writer.utf8(change.issuer).utf8(change.pattern);
    case "enrolByTicket":
    case "enrolByIdentity":
      return writeEnrolment(writeTicket(writer, change.ticket), change.enrolment);
    case "setRate":
      return writeRate(writer, change.entry);
    case "addTenant":
      return writeTenant(writer, change.tenant);
    case "moveTenant":
      return void writeHex(writer, change.id).varint(change.root).latin1(change.path);
    case "limitTenant":
      return writeLimits(writeHex(writer, change.id), change.limits);
  }
}

export function readChangeTrust(reader: ByteReader): ChangeTrust {
  return { type: "changeTrust", nowSec: reader.varint(), change: readChange(reader) };
}

function readChange(reader: ByteReader): TrustChange {
  const kind = kinds[reader.u8()] ?? corrupt("a change of the trust book has an unknown kind");
  switch (kind) {
    case "login":
      return { kind, step: readLoginStep(reader) };
    case "addToken":
      return { kind, token: readToken(reader) };
    case "dropToken":
      return { kind, hash: readHex(reader, hashBytes) };
    case "enrol":
      return { kind, tokenHash: readOptional(reader, () => readHex(reader, hashBytes)), enrolment: readEnrolment(reader) };
    case "renew":
      return { kind, id: readHex(reader, idBytes), untilSec: reader.varint(), keyring: reader.utf8() };
    case "keyring":
      return { kind, before: reader.utf8(), keyring: { label: reader.utf8(), text: reader.utf8() } };
    case "audit":
      return { kind, node: readHex(reader, idBytes), after: reader.varint(), lines: readTexts(reader) };
    case "revoke":
    case "dropTenant":
      return { kind, id: readHex(reader, idBytes) };
    case "addKey":
      return { kind, key: readKey(reader) };
    case "setNamedKey":
      return { kind, key: readNamedKey(reader) };
    case "dropKey":
      return { kind, id: reader.utf8() };
    case "setGossipKey":
      return { kind, key: reader.utf8() };
    case "setSite":
      return { kind, id: reader.utf8(), text: reader.utf8() };
    case "setPrincipal":
      return { kind, rule: readRule(reader) };
    case "dropPrincipal":
      return { kind, pattern: reader.utf8() };
    case "enrolByTicket":
      return { kind, ticket: readTicket(reader), enrolment: readEnrolment(reader) };
    case "enrolByIdentity":
      return { kind, ticket: readIdentityTicket(reader), enrolment: readEnrolment(reader) };
    case "setIssuer":
      return { kind, settings: readSettings(reader) };
    case "dropIssuer":
      return { kind, issuer: reader.utf8() };
    case "setSubject":
      return { kind, issuer: reader.utf8(), rule: readRule(reader) };
    case "dropSubject":
      return { kind, issuer: reader.utf8(), pattern: reader.utf8() };
    case "setRate":
      return { kind, entry: readRate(reader) };
    case "addTenant":
      return { kind, tenant: readTenant(reader) };
    case "moveTenant":
      return { kind, id: readHex(reader, idBytes), root: reader.varint() as InodeNumber, path: reader.latin1() };
    case "limitTenant":
      return { kind, id: readHex(reader, idBytes), limits: readLimits(reader) };
  }
}
