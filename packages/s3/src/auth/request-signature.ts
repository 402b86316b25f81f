/**
 * Signature version 4 of a request, in the Authorization header or in a presigned URL.
 *
 * Invariant: the signature covers method, host, path, query and every `x-amz-` header. So whoever
 * holds a presigned URL can add nothing to what it allows.
 */
import { clockSkewMsMax, presignedSecondsMax } from "../http/limits.ts";
import { type RequestHead, uriEncoded, uriEncodedPath } from "../http/request-head.ts";
import { S3Error, type S3ErrorCode } from "../http/s3-error.ts";
import type { AccessKey } from "./caller.ts";
import { type Credential, parseCredential, sha256Of, signatureAlgorithm, signatureMismatch, Signer, timestampOf } from "./signer.ts";

/** What a request says about its signature. */
export interface SignatureClaim {
  readonly credential: Credential;
  readonly signedHeaders: readonly string[];
  readonly signature: string;
  readonly payloadHash: string;
  /** Null unless it is presigned. */
  readonly lifeSeconds: number | null;
}

/** s3cmd changes to version 4 if a message is exactly this. */
const useVersion4 = "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.";

/** Of a URL or a form. A person reads this one. */
export function unsupportedSignature(): S3Error {
  const boto = "In boto3, pass config=botocore.config.Config(signature_version='s3v4').";
  const command = "For the AWS command line 1, run: aws configure set s3.signature_version s3v4";
  return new S3Error("InvalidRequest", `${useVersion4} ${boto} ${command}`);
}

export function unsupportedToken(): S3Error {
  return new S3Error("InvalidToken", "The gateway has no temporary credentials. Remove the session token from the client's settings.");
}

function claimOfHeader({ headers }: RequestHead, authorization: string): SignatureClaim {
  if (!authorization.startsWith(`${signatureAlgorithm} `)) throw new S3Error("InvalidRequest", useVersion4);
  const parts = authorization.slice(signatureAlgorithm.length).split(",");
  const part = (name: string): string => {
    const found = parts.find((each) => each.trimStart().startsWith(name));
    if (found !== undefined && parts.length === 3) return found.trim().slice(name.length);
    throw new S3Error("AuthorizationHeaderMalformed", "The Authorization header needs Credential, SignedHeaders and Signature.");
  };
  let timestamp = headers.get("x-amz-date") ?? headers.get("date") ?? "";
  if (timestamp.includes(" ") && !Number.isNaN(Date.parse(timestamp))) timestamp = timestampOf(Date.parse(timestamp));
  const credential = parseCredential(part("Credential="), timestamp, "AuthorizationHeaderMalformed");
  const payloadHash = headers.get("x-amz-content-sha256");
  if (payloadHash === undefined) throw new S3Error("InvalidRequest", "Missing required header for this request: x-amz-content-sha256.");
  return { credential, signedHeaders: part("SignedHeaders=").split(";"), signature: part("Signature="), payloadHash, lifeSeconds: null };
}

function claimOfQuery({ query, headers }: RequestHead): SignatureClaim {
  const code = "AuthorizationQueryParametersError";
  const part = (name: string): string => {
    const value = query.get(`X-Amz-${name}`);
    if (value === undefined) throw new S3Error(code, `A presigned URL needs the parameter X-Amz-${name}.`);
    return value;
  };
  if (part("Algorithm") !== signatureAlgorithm) throw unsupportedSignature();
  if (!/^\d{1,6}$/.test(part("Expires")) || Number(part("Expires")) > presignedSecondsMax)
    throw new S3Error(code, `X-Amz-Expires must be 0 to ${presignedSecondsMax} seconds.`);
  const signedHeaders = part("SignedHeaders").split(";");
  const signedHash = signedHeaders.includes("x-amz-content-sha256") ? headers.get("x-amz-content-sha256") : undefined;
  return {
    credential: parseCredential(part("Credential"), part("Date"), code),
    signedHeaders,
    signature: part("Signature"),
    payloadHash: signedHash ?? query.get("X-Amz-Content-Sha256") ?? "UNSIGNED-PAYLOAD",
    lifeSeconds: Number(part("Expires")),
  };
}

/** Null for a request without a signature. */
export function claimOf(head: RequestHead): SignatureClaim | null {
  const { query, headers } = head;
  if (query.has("AWSAccessKeyId")) throw unsupportedSignature();
  if (headers.has("x-amz-security-token") || query.has("X-Amz-Security-Token")) throw unsupportedToken();
  const authorization = headers.get("authorization");
  const isPresigned = query.has("X-Amz-Algorithm") || query.has("X-Amz-Credential") || query.has("X-Amz-Signature");
  if (authorization === undefined) return isPresigned ? claimOfQuery(head) : null;
  if (isPresigned) throw new S3Error("InvalidArgument", "A request has its signature in the URL or in a header, not in both.");
  return claimOfHeader(head, authorization);
}

function checkTime({ credential: { signedAtMs, timestamp }, lifeSeconds }: SignatureClaim, nowMs: number): void {
  const refusal = (code: S3ErrorCode, problem: string, cure: string, fields: Record<string, number> = {}): S3Error => {
    // Most clients show only the message.
    const [signed, now] = [signedAtMs, nowMs].map((ms) => new Date(ms).toISOString()) as [string, string];
    const message = `${problem}. It was signed at ${signed}, and the gateway's clock shows ${now}. ${cure}`;
    return new S3Error(code, message, { fields: { RequestTime: timestamp, ServerTime: now, ...fields } });
  };
  const setClock = "Set the clock that is wrong.";
  if (lifeSeconds === null) {
    if (Math.abs(nowMs - signedAtMs) <= clockSkewMsMax) return;
    const problem = "The difference between the request time and the current time is too large";
    throw refusal("RequestTimeTooSkewed", problem, setClock, { MaxAllowedSkewMilliseconds: clockSkewMsMax });
  }
  if (signedAtMs > nowMs + clockSkewMsMax) throw refusal("AccessDenied", "Request is not valid yet", setClock);
  if (nowMs > signedAtMs + lifeSeconds * 1000)
    throw refusal("AccessDenied", "Request has expired", `The URL was valid for ${lifeSeconds} seconds. Ask for a new one.`);
}

function checkCoverage({ headers }: RequestHead, { signedHeaders }: SignatureClaim): void {
  for (const name of ["host", ...headers.keys()]) {
    const mustBeSigned = name === "host" || (name.startsWith("x-amz-") && name !== "x-amz-content-sha256");
    if (mustBeSigned && !signedHeaders.includes(name))
      throw new S3Error("AccessDenied", "There were headers present in the request which were not signed.", {
        fields: { HeadersNotSigned: name },
      });
  }
}

/** The canonical request behind its path. */
function canonicalRest({ query, headers }: RequestHead, { signedHeaders, payloadHash }: SignatureClaim): string {
  const parameters = [...query]
    .filter(([name]) => name !== "X-Amz-Signature")
    .map(([name, value]) => [uriEncoded(name), uriEncoded(value)] as const)
    .toSorted(([left], [right]) => (left < right ? -1 : 1))
    .map(([name, value]) => `${name}=${value}`);
  let lines = "";
  for (const name of signedHeaders) lines += `${name}:${(headers.get(name) ?? "").replace(/[ \t]+/g, " ")}\n`;
  return `${parameters.join("&")}\n${lines}\n${signedHeaders.join(";")}\n${payloadHash}`;
}

/** Returns the signer for the chunks of the body. */
export function verifySignature(head: RequestHead, claim: SignatureClaim, key: AccessKey, nowMs: number): Signer {
  checkTime(claim, nowMs);
  checkCoverage(head, claim);
  // A repeated name would multiply a long value in the text that is hashed.
  if (new Set(claim.signedHeaders).size < claim.signedHeaders.length) throw signatureMismatch();
  const signer = new Signer(key, claim.credential);
  const rest = canonicalRest(head, claim);
  const canonical = `${head.method}\n${uriEncodedPath(head.path)}\n${rest}`;
  const text = signer.textOf("", sha256Of(canonical));
  if (signer.hasSigned(text, claim.signature)) return signer;
  // Some clients sign the path as they send it. It decodes to the same key.
  if (signer.hasSigned(signer.textOf("", sha256Of(`${head.method}\n${head.rawPath}\n${rest}`)), claim.signature)) return signer;
  throw signatureMismatch({ StringToSign: text, CanonicalRequest: canonical });
}
