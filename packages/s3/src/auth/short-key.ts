/**
 * Short keys, which nobody stores. The session token says what a key is, and its secret follows
 * from that and the secret of its rule. So each gateway that has the rule knows the key at once.
 *
 *     session token    1.ACCESS KEY.KEY OF THE RULE.UNTIL.PERSON.SERIAL.PROOF
 *
 * Invariant: proof and secret are different HMACs, because a presigned URL shows the token.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { S3Error } from "../http/s3-error.ts";

export interface ShortKey {
  readonly accessKey: string;
  readonly ruleKey: string;
  readonly untilSec: number;
  /** By these two, a later revocation of its holder ends it. */
  readonly person: string;
  readonly serial: number;
}

const tokenPattern = /^1\.(\w{20})\.(\w{20})\.(\d{1,12})\.([0-9a-f]{0,32})\.(\d{1,15})\.[0-9a-f]{40}$/;

export function invalidToken(): S3Error {
  return new S3Error(
    "InvalidToken",
    "The session token is not that of this access key. A permanent key takes none: remove it from the client's settings.",
  );
}

export function secretsOf(key: ShortKey, ruleSecret: string): { readonly secretKey: string; readonly token: string } {
  const text = [1, key.accessKey, key.ruleKey, key.untilSec, key.person, key.serial].join(".");
  const sumFor = (purpose: string): string => createHmac("sha256", ruleSecret).update(`${purpose} ${text}`).digest("hex").slice(0, 40);
  return { secretKey: sumFor("secret"), token: `${text}.${sumFor("proof")}` };
}

/** Nothing is proven yet. */
export function claimedKey(accessKey: string, token: string): ShortKey {
  const [, own, ruleKey = "", until, person = "", serial] = tokenPattern.exec(token) ?? [];
  if (own !== accessKey) throw invalidToken();
  return { accessKey, ruleKey, untilSec: Number(until), person, serial: Number(serial) };
}

/** Of a token that `claimedKey` has read. Throws unless it was made with this rule, and counts. */
export function provenSecret(key: ShortKey, token: string, ruleSecret: string, nowSec: number): string {
  const own = secretsOf(key, ruleSecret);
  if (own.token.length !== token.length || !timingSafeEqual(Buffer.from(own.token), Buffer.from(token))) throw invalidToken();
  if (nowSec >= key.untilSec)
    throw new S3Error("ExpiredToken", "The provided token has expired. Get a new key with AssumeRoleWithWebIdentity.");
  return own.secretKey;
}
