/**
 * The arithmetic of signature version 4: one key for each day and region signs every kind of text.
 */
import { createHmac, hash, timingSafeEqual } from "node:crypto";
import { S3Error, type S3ErrorCode } from "../http/s3-error.ts";
import type { AccessKey, KeyRing } from "./caller.ts";
import { invalidToken } from "./short-key.ts";

export const signatureAlgorithm = "AWS4-HMAC-SHA256";
export const emptySha256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

export interface Credential {
  readonly accessKey: string;
  /** DAY/REGION/s3/aws4_request */
  readonly scope: string;
  /** Such as 20260131T235959Z. */
  readonly timestamp: string;
  readonly signedAtMs: number;
}

export function timestampOf(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, "");
}

/** Any region is accepted, because clients without a setting choose different ones. */
export function parseCredential(text: string, timestamp: string, code: S3ErrorCode): Credential {
  const parts = /^([^/]{1,128})\/((\d{8})\/[ -.0-~]{0,64}\/s3\/aws4_request)$/.exec(text);
  if (parts === null) throw new S3Error(code, "The credential must have the form KEY/YYYYMMDD/REGION/s3/aws4_request.");
  const iso = /^\d{8}T\d{6}Z$/.test(timestamp) ? timestamp.replace(/(....)(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:") : "";
  const signedAtMs = Date.parse(iso);
  if (Number.isNaN(signedAtMs)) throw new S3Error("AccessDenied", "AWS authentication requires a valid Date or x-amz-date header.");
  if (parts[3] !== timestamp.slice(0, 8)) throw new S3Error(code, "The date of the credential is not that of the request.");
  return { accessKey: parts[1] ?? "", scope: parts[2] ?? "", timestamp, signedAtMs };
}

export async function findKey(keys: KeyRing, accessKey: string, sessionToken: string = ""): Promise<AccessKey> {
  if (sessionToken !== "") return keys.findShort?.(accessKey, sessionToken) ?? Promise.reject(invalidToken());
  const key = await keys.find(accessKey);
  if (key !== null) return key;
  throw new S3Error("InvalidAccessKeyId", "The access key is unknown or revoked. `cfs admin key list` shows the keys.");
}

/** The last one of each key, which saves four HMACs in nearly every request. */
const signingKeys = new WeakMap<AccessKey, { readonly scope: string; readonly bytes: Buffer }>();

export class Signer {
  readonly #credential: Credential;
  readonly #key: Buffer;

  constructor(key: AccessKey, credential: Credential) {
    const { scope } = credential;
    let known = signingKeys.get(key);
    if (known?.scope !== scope) {
      let bytes = Buffer.from(`AWS4${key.secretKey}`);
      for (const part of scope.split("/")) bytes = createHmac("sha256", bytes).update(part).digest();
      known = { scope, bytes };
      signingKeys.set(key, known);
    }
    this.#credential = credential;
    this.#key = known.bytes;
  }

  /** The text that is signed for a request, or with a suffix for a chunk or a trailer. */
  textOf(suffix: "" | "-PAYLOAD" | "-TRAILER", content: string): string {
    return `${signatureAlgorithm}${suffix}\n${this.#credential.timestamp}\n${this.#credential.scope}\n${content}`;
  }

  hasSigned(text: string, signature: string): boolean {
    if (!/^[0-9a-f]{64}$/.test(signature)) return false;
    return timingSafeEqual(createHmac("sha256", this.#key).update(text).digest(), Buffer.from(signature, "hex"));
  }
}

/** The text has one character for each byte. */
export function sha256Of(text: string): string {
  return hash("sha256", Buffer.from(text, "latin1"));
}

export function signatureMismatch(fields: Readonly<Record<string, string>> = {}, hint = ""): S3Error {
  const message = "The request signature we calculated does not match the signature you provided. Check your key and signing method.";
  return new S3Error("SignatureDoesNotMatch", `${message} ${hint}`.trimEnd(), { fields });
}

/** Clients know this text of AWS, and some change to version 4 when they get it. */
export function unsupportedSignature(): S3Error {
  return new S3Error("InvalidRequest", "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.");
}
