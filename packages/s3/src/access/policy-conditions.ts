/**
 * The `Condition` of a policy's statement. An operator or key that is not listed here is refused.
 */
import { BlockList, isIP } from "node:net";
import { S3Error } from "../http/s3-error.ts";
import { patternLengthMax, wildcard } from "./wildcard.ts";
import type { Matcher } from "./wildcard.ts";

type ValueKind = "String" | "Bool" | "Ip" | "Date";

const kindByKey = {
  "aws:sourceip": "Ip",
  "aws:securetransport": "Bool",
  "aws:currenttime": "Date",
  "aws:referer": "String",
  "aws:useragent": "String",
  "s3:prefix": "String",
  "s3:delimiter": "String",
  "s3:versionid": "String",
  "s3:if-match": "String",
  "s3:if-none-match": "String",
  "s3:objectcreationoperation": "Bool",
  "s3:x-amz-acl": "String",
  "s3:x-amz-server-side-encryption": "String",
  "s3:x-amz-server-side-encryption-aws-kms-key-id": "String",
  "s3:x-amz-server-side-encryption-customer-algorithm": "String",
} as const;

export type ConditionKey = keyof typeof kindByKey;
/** What a request has for a key. */
export type Facts = (key: ConditionKey) => string | undefined;

export interface Condition {
  readonly holds: (facts: Facts) => boolean;
  /** Only few can meet it. A header proves nothing, because a client can send any. */
  readonly isConfining: boolean;
}

export const malformedPolicy = (message: string): S3Error => new S3Error("MalformedPolicy", message);

export function membersOf(value: unknown, what: string): Map<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) throw malformedPolicy(`${what} must be a JSON object.`);
  return new Map(Object.entries(value));
}

/** One text, or a list of them. */
export function textsOf(value: unknown, what: string): string[] {
  const list: unknown[] = Array.isArray(value) ? value : [value];
  if (list.length === 0) throw malformedPolicy(`${what} is empty.`);
  return list.map((item) => {
    if (typeof item !== "string" && typeof item !== "boolean") throw malformedPolicy(`${what} must be a string or a list of strings.`);
    if (String(item).length > patternLengthMax) throw malformedPolicy(`A value of ${what} has ${patternLengthMax} characters at most.`);
    if (String(item).includes("${")) throw malformedPolicy(`${what} has a policy variable. This gateway has none.`);
    return String(item);
  });
}

function truthOf(text: string): boolean {
  if (text !== "true" && text !== "false") throw malformedPolicy(`"${text}" is neither true nor false.`);
  return text === "true";
}

function network(text: string): Matcher {
  const [, address = "", bits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const familyOf = (of: string): "ipv4" | "ipv6" => (isIP(of) === 6 ? "ipv6" : "ipv4");
  const bitsMax = isIP(address) === 6 ? 128 : 32;
  if (isIP(address) === 0 || Number(bits ?? 0) > bitsMax) throw malformedPolicy(`"${text}" is no IP address or network.`);
  const list = new BlockList();
  list.addSubnet(address, Number(bits ?? bitsMax), familyOf(address));
  return (source) => isIP(source) !== 0 && list.check(source, familyOf(source));
}

/** The limits are those of AWS. `text` is a valid network. */
function isSmallNetwork(text: string): boolean {
  const [address = "", bits = "128"] = text.split("/");
  if (isIP(address) === 4) return Number(bits) >= 8;
  // IPv4 has a place in this network of IPv6.
  return Number(bits) >= (network("::/32")(address) ? 104 : 32);
}

function time(text: string, holds: (differenceMs: number) => boolean): Matcher {
  // Without a zone, gateways in two zones would disagree.
  const limitMs = /^\d{4}-\d\d-\d\d(T[\d:.]+(Z|[+-]\d\d:\d\d))?$/.test(text) ? Date.parse(text) : Number.NaN;
  if (Number.isNaN(limitMs)) throw malformedPolicy(`"${text}" is no time like 2030-01-31T12:00:00Z.`);
  return (now) => holds(Date.parse(now) - limitMs);
}

const equal =
  (wanted: string): Matcher =>
  (text) =>
    text === wanted;
const equalInAnyCase =
  (wanted: string): Matcher =>
  (text) =>
    text.toLowerCase() === wanted.toLowerCase();

const operators = new Map<string, readonly [ValueKind, (value: string) => Matcher]>([
  ["StringEquals", ["String", equal]],
  ["StringNotEquals", ["String", equal]],
  ["StringEqualsIgnoreCase", ["String", equalInAnyCase]],
  ["StringNotEqualsIgnoreCase", ["String", equalInAnyCase]],
  ["StringLike", ["String", wildcard]],
  ["StringNotLike", ["String", wildcard]],
  ["Bool", ["Bool", (value) => equal(String(truthOf(value)))]],
  ["IpAddress", ["Ip", network]],
  ["NotIpAddress", ["Ip", network]],
  ["DateLessThan", ["Date", (value) => time(value, (differenceMs) => differenceMs < 0)]],
  ["DateGreaterThan", ["Date", (value) => time(value, (differenceMs) => differenceMs > 0)]],
]);

function conditionOf(operator: string, keyText: string, values: readonly string[]): Condition {
  if (!Object.hasOwn(kindByKey, keyText.toLowerCase())) throw malformedPolicy(`This gateway does not know the condition key ${keyText}.`);
  const key = keyText.toLowerCase() as ConditionKey;
  if (operator === "Null") {
    const wanted = values.map(truthOf);
    return { holds: (facts) => wanted.includes(facts(key) === undefined), isConfining: false };
  }
  const known = operators.get(operator.replace(/IfExists$/, ""));
  if (known === undefined) throw malformedPolicy(`This gateway does not know the condition ${operator}.`);
  if (known[0] !== kindByKey[key]) throw malformedPolicy(`${operator} does not fit the key ${keyText}.`);
  const matchers = values.map(known[1]);
  const isNegated = operator.includes("Not");
  const holds = (facts: Facts): boolean => {
    const fact = facts(key);
    if (fact === undefined) return isNegated || operator.endsWith("IfExists");
    return matchers.some((matches) => matches(fact)) !== isNegated;
  };
  return { holds, isConfining: operator === "IpAddress" && values.every(isSmallNetwork) };
}

/** All of them must hold. */
export function parseConditions(value: unknown): Condition[] {
  return [...membersOf(value, "Condition")].flatMap(([operator, keys]) => {
    const members = [...membersOf(keys, operator)];
    if (members.length === 0) throw malformedPolicy(`${operator} is empty.`);
    return members.map(([key, values]) => conditionOf(operator, key, textsOf(values, key)));
  });
}
