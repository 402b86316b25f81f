import fc from "fast-check";
import { expect, test } from "vitest";
import { routes } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import { judge, knownActions, parsePolicy } from "./policy.ts";
import { wildcard } from "./wildcard.ts";

const read = { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::b/*" };
const textOf = (...Statement: object[]): string => JSON.stringify({ Version: "2012-10-17", Statement });

function verdict(statements: object[], asked: { uid?: number; action?: string; key?: string | null; facts?: Record<string, string> } = {}) {
  const { uid = null, action = "s3:GetObject", key = "a/b", facts = {} } = asked;
  return judge(parsePolicy(textOf(...statements), "b"), { uid, action, key, facts: (name) => facts[name] });
}

test("a Deny wins in any order", () => {
  const deny = { ...read, Effect: "Deny", Action: "s3:Get*", Resource: "arn:aws:s3:::b/a/*" };
  expect([verdict([read, deny]), verdict([deny, read]), verdict([read, deny], { key: "c" })]).toEqual(["deny", "deny", "allow"]);
});

test("a statement applies only to its users, actions and keys", () => {
  const named = { ...read, Principal: { AWS: ["7", "arn:aws:iam::000000000008:root"] } };
  expect([7, 8, 9].map((uid) => verdict([named], { uid }))).toEqual(["allow", "allow", null]);
  expect([verdict([named]), verdict([read], { action: "s3:PutObject" }), verdict([read], { key: null })]).toEqual([null, null, null]);
  const others = { Effect: "Deny", NotPrincipal: { AWS: "7" }, NotAction: "s3:PutObject", NotResource: "arn:aws:s3:::b/free/*" };
  const asked = [{}, { uid: 8 }, { uid: 7 }, { action: "s3:PutObject" }, { key: "free/x" }];
  expect(asked.map((each) => verdict([others], each))).toEqual(["deny", "deny", null, null, null]);
});

test.each([
  [{ IpAddress: { "aws:SourceIp": ["10.0.0.0/8", "::1"] } }, "aws:sourceip", "::ffff:10.1.2.3", "11.0.0.1", null],
  [{ NotIpAddress: { "aws:SourceIp": "10.0.0.0/8" } }, "aws:sourceip", "11.0.0.1", "10.0.0.1", "allow"],
  [{ Bool: { "aws:SecureTransport": false } }, "aws:securetransport", "false", "true", null],
  [{ StringLike: { "s3:prefix": ["x", "home/*"] } }, "s3:prefix", "home/a", "hom", null],
  [{ StringNotEquals: { "s3:x-amz-acl": ["a", "b"] } }, "s3:x-amz-acl", "c", "b", "allow"],
  [{ StringEqualsIfExists: { "aws:Referer": "a" } }, "aws:referer", "a", "A", "allow"],
  [
    { DateLessThan: { "aws:CurrentTime": "2030-01-01T00:00:00Z" } },
    "aws:currenttime",
    "2029-12-31T23:59:59Z",
    "2030-01-01T00:00:00Z",
    null,
  ],
])("the condition %j", (Condition, name, good, bad, without) => {
  const verdicts = [{ [name]: good }, { [name]: bad }, {}].map((facts) => verdict([{ ...read, Condition }], { facts }));
  expect(verdicts).toEqual(["allow", null, without]);
});

test.each([
  "{",
  "[]",
  textOf(),
  textOf({ ...read, Effect: "allow" }),
  textOf({ ...read, Conditions: {} }),
  textOf({ ...read, Action: "s3:GetObjekt" }),
  textOf({ ...read, NotAction: "s3:PutObject" }),
  textOf({ ...read, Principal: { Service: "logging.s3.amazonaws.com" } }),
  textOf({ ...read, Principal: { AWS: "arn:aws:iam::1:user/ann" } }),
  textOf({ ...read, Resource: "arn:aws:s3:::other/*" }),
  textOf({ ...read, Resource: "arn:aws:s3:::b/${aws:username}/*" }),
  textOf({ ...read, Condition: { NumericEquals: { "s3:prefix": "1" } } }),
  textOf({ ...read, Condition: { StringEquals: { constructor: "1" } } }),
  textOf({ ...read, Condition: { StringEquals: { "aws:SourceIp": "10.0.0.1" } } }),
  textOf({ ...read, Condition: { IpAddress: { "aws:SourceIp": "10.0.0.0/33" } } }),
  textOf(read).replace('"Effect"', '"Effect":"Deny","\\u0045ffect"'),
  textOf({ ...read, Sid: "x".repeat(20_480) }),
])("what is not understood is refused: %#", (text) => {
  expect(() => parsePolicy(text, "b")).toThrow(expect.objectContaining({ code: "MalformedPolicy" }));
});

test("a policy can name the action of every operation on a bucket", () => {
  const others = Object.values(routes).filter(({ action }) => !knownActions.includes(`s3:${action}`));
  expect(others.map(({ action }) => action)).toEqual(["ListAllMyBuckets", "CreateBucket", ""]);
});

test("any value in any field gives a policy or an S3Error", () => {
  const field = fc.constantFrom("Effect", "Principal", "Action", "Resource", "Condition");
  const inner = fc.dictionary(fc.constantFrom("aws:SourceIp", "aws:Referer", "aws:CurrentTime"), fc.jsonValue({ maxDepth: 1 }));
  const value = fc.oneof(
    fc.jsonValue({ maxDepth: 2 }),
    fc.dictionary(fc.constantFrom("AWS", "IpAddress", "StringLike", "Null", "DateLessThan"), inner),
  );
  const holds = (name: string, json: unknown): boolean => {
    try {
      return verdict([{ ...read, [name]: json }]) !== "deny";
    } catch (reason) {
      return reason instanceof S3Error;
    }
  };
  expect(fc.check(fc.property(field, value, holds), { seed: 1, numRuns: 200 }).counterexample).toBeNull();
});

test("a pattern matches like the plain regular expression", () => {
  const textWith = (...units: string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 7 });
  const agrees = (pattern: string, text: string): boolean => {
    const plain = new RegExp(`^${pattern.replaceAll(".", "\\.").replaceAll("?", ".").replaceAll("*", ".*")}$`, "su");
    return wildcard(pattern)(text) === plain.test(text);
  };
  fc.assert(fc.property(textWith("a", ".", "*", "*", "?"), textWith("a", "a", ".", "\n", "😀"), agrees), { seed: 1, numRuns: 3000 });
  expect(wildcard(`${"*a".repeat(200)}b`)("a".repeat(1000))).toBe(false);
});
