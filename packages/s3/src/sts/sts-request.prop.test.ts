import fc from "fast-check";
import { expect, test } from "vitest";
import { claimedKey, provenSecret, secretsOf } from "../auth/short-key.ts";
import { S3Error } from "../http/s3-error.ts";
import { parseKeyWish } from "./sts-request.ts";

function changed(text: string): fc.Arbitrary<string> {
  const pieces = fc.oneof(fc.constantFrom("0", "9", "a", ".", "&", "%", "é"), fc.string());
  return fc
    .tuple(fc.nat(text.length), fc.nat(2), pieces)
    .map(([at, count, piece]) => text.slice(0, at) + piece + text.slice(at + count))
    .filter((other) => other !== text);
}

test("a form gives a wish within the limits, or an error of STS", () => {
  const form = "Action=AssumeRoleWithWebIdentity&RoleArn=arn:aws:iam::0:role/r&WebIdentityToken=a.b.c&DurationSeconds=9000";
  const isSound = (text: string): boolean => {
    try {
      const { durationSec } = parseKeyWish(new Map(), text);
      return durationSec >= 900 && durationSec <= 43_200;
    } catch (reason) {
      return reason instanceof S3Error;
    }
  };
  expect(parseKeyWish(new Map(), form)).toMatchObject({ rule: "r", durationSec: 9000 });
  fc.assert(fc.property(changed(form), isSound), { numRuns: 2_000 });
});

test("a session token does not show the secret, and no changed one counts", () => {
  const key = { accessKey: "A".repeat(20), ruleKey: "R".repeat(20), untilSec: 100, person: "ab", serial: 1 };
  const { token, secretKey } = secretsOf(key, "secret");
  const open = (text: string): string => provenSecret(claimedKey(key.accessKey, text), text, "secret", 0);
  expect(open(token)).toBe(secretKey);
  expect(token).not.toContain(secretKey);
  fc.assert(
    fc.property(changed(token), (text) => {
      expect(() => open(text)).toThrow(S3Error);
    }),
    { numRuns: 1_000 },
  );
});
