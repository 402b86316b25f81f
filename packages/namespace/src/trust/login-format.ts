/**
 * Binary form of the logins in the trust book, and of the steps that change them. v = varint.
 *
 *     logins      | provider 0 or 1, provider | serial v | count v | login | … |
 *                 | count v | revocation | … | count v | key rule | … |
 *     provider    | issuer | client id | sealed secret | claim | scopes | authorities |
 *                 | count v | id, group, grant | … |
 *     login       | id | subject | name | id of its mapping | browser 1 | host | serial v |
 *                 | since v | until v | signed out 1 |
 *     revocation  | subject | serial v | time v | denied 1 |
 *     key rule    | access key | issuer | audience | count v | member | … |
 *     step        | kind 1 | as the kind says |
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readList } from "../format/record-codec.ts";
import { corrupt } from "../format/record-format.ts";
import { readKey, readOptional, readTexts, writeKey, writeTexts } from "./field-format.ts";
import type { KeyRule, Login, LoginBook, LoginProvider, LoginStep, Revocation } from "./login-records.ts";

/** The numbers are on disk: never changed. */
const kinds: readonly LoginStep["kind"][] = [
  "setProvider",
  "dropProvider",
  "setLogin",
  "revokePerson",
  "denyPerson",
  "allowPerson",
  "setKeyRule",
  "dropKeyRule",
];

const readFlag = (reader: ByteReader): boolean => readOptional(reader, () => true) ?? false;

function writeProvider(writer: ByteWriter, { issuer, clientId, sealedSecret, groupsClaim, scopes, ca, mappings }: LoginProvider): void {
  writer.utf8(issuer).utf8(clientId).utf8(sealedSecret).utf8(groupsClaim).utf8(scopes).utf8(ca).varint(mappings.length);
  for (const { id, group, grant } of mappings) writer.utf8(id).utf8(group).utf8(grant);
}

function readProvider(reader: ByteReader): LoginProvider {
  return {
    issuer: reader.utf8(),
    clientId: reader.utf8(),
    sealedSecret: reader.utf8(),
    groupsClaim: reader.utf8(),
    scopes: reader.utf8(),
    ca: reader.utf8(),
    mappings: readList(reader, reader.varint(), () => ({ id: reader.utf8(), group: reader.utf8(), grant: reader.utf8() })),
  };
}

function writeLogin(writer: ByteWriter, login: Login): void {
  writer.utf8(login.id).utf8(login.subject).utf8(login.name).utf8(login.mappingId).u8(Number(login.isBrowser)).utf8(login.host);
  writer.varint(login.serial).varint(login.sinceSec).varint(login.untilSec).u8(Number(login.isSignedOut));
}

function readLogin(reader: ByteReader): Login {
  return {
    id: reader.utf8(),
    subject: reader.utf8(),
    name: reader.utf8(),
    mappingId: reader.utf8(),
    isBrowser: readFlag(reader),
    host: reader.utf8(),
    serial: reader.varint(),
    sinceSec: reader.varint(),
    untilSec: reader.varint(),
    isSignedOut: readFlag(reader),
  };
}

function readRevocation(reader: ByteReader): Revocation {
  return { subject: reader.utf8(), serial: reader.varint(), atSec: reader.varint(), isDenied: readFlag(reader) };
}

function writeKeyRule(writer: ByteWriter, { key, issuer, audience, members }: KeyRule): void {
  writeKey(writer, key);
  writeTexts(writer.utf8(issuer).utf8(audience), members);
}

function readKeyRule(reader: ByteReader): KeyRule {
  return { key: readKey(reader), issuer: reader.utf8(), audience: reader.utf8(), members: readTexts(reader) };
}

export function isUnused({ provider, serial, logins, revocations, keyRules }: LoginBook): boolean {
  return provider === null && serial + logins.size + revocations.size + keyRules.size === 0;
}

export function writeLoginBook(writer: ByteWriter, book: LoginBook): void {
  writer.u8(Number(book.provider !== null));
  if (book.provider !== null) writeProvider(writer, book.provider);
  writer.varint(book.serial).list([...book.logins.values()], writeLogin);
  writer.varint(book.revocations.size);
  for (const one of book.revocations.values()) writer.utf8(one.subject).varint(one.serial).varint(one.atSec).u8(Number(one.isDenied));
  writer.list([...book.keyRules.values()], writeKeyRule);
}

export function readLoginBook(reader: ByteReader): LoginBook {
  return {
    provider: readOptional(reader, () => readProvider(reader)),
    serial: reader.varint(),
    logins: new Map(readList(reader, reader.varint(), readLogin).map((one) => [one.id, one])),
    revocations: new Map(readList(reader, reader.varint(), readRevocation).map((one) => [one.subject, one])),
    keyRules: new Map(readList(reader, reader.varint(), readKeyRule).map((one) => [one.key.name, one])),
  };
}

export function writeLoginStep(writer: ByteWriter, step: LoginStep): void {
  writer.u8(kinds.indexOf(step.kind));
  if (step.kind === "setProvider") writeProvider(writer, step.provider);
  else if (step.kind === "setLogin") writeLogin(writer, step.login);
  else if (step.kind === "setKeyRule") writeKeyRule(writer, step.rule);
  else if (step.kind === "dropKeyRule") writer.utf8(step.name);
  else if (step.kind !== "dropProvider") writer.utf8(step.subject);
}

export function readLoginStep(reader: ByteReader): LoginStep {
  const kind = kinds[reader.u8()] ?? corrupt("a change of the logins has an unknown kind");
  if (kind === "setProvider") return { kind, provider: readProvider(reader) };
  if (kind === "setLogin") return { kind, login: readLogin(reader) };
  if (kind === "setKeyRule") return { kind, rule: readKeyRule(reader) };
  if (kind === "dropKeyRule") return { kind, name: reader.utf8() };
  return kind === "dropProvider" ? { kind } : { kind, subject: reader.utf8() };
}
