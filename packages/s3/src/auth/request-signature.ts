/**
 * Signature version 4 of a request, in the Authorization header or in a presigned URL.
 *
 * Invariant: the signature covers method, host, path, query and every `x-amz-` header. So whoever
 * holds a presigned URL can add nothing to what it allows.
 */
import { clockSkewMsMax, presignedSecondsMax } from "../http/limits.ts";
import { type RequestHead, uriEncoded, uriEncodedPath } from "../http/request-head.ts";
import { S3Error } from "../http/s3-error.ts";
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

/** Clients look for this sentence, and then change to version 4. */
export function unsupportedSignature(): S3Error {
  return new S3Error("InvalidRequest", "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.");
}

export function unsupportedToken(): S3Error {
  return new S3Error("InvalidToken", "The gateway has no temporary credentials. Remove the session token from the client's settings.");
}

function claimOfHeader({ headers }: RequestHead, authorization: string): SignatureClaim {
  if (!authorization.startsWith(`${signatureAlgorithm} `)) throw unsupportedSignature();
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
  const times = (): Record<string, string> => ({ RequestTime: timestamp, ServerTime: new Date(nowMs).toISOString() });
  if (lifeSeconds === null) {
    if (Math.abs(nowMs - signedAtMs) <= clockSkewMsMax) return;
    throw new S3Error("RequestTimeTooSkewed", "The difference between the request time and the current time is too large.", {
      fields: { ...times(), MaxAllowedSkewMilliseconds: clockSkewMsMax },
    });
  }
  if (signedAtMs > nowMs + clockSkewMsMax) throw new S3Error("AccessDenied", "Request is not valid yet", { fields: times() });
  if (nowMs > signedAtMs + lifeSeconds * 1000) throw new S3Error("AccessDenied", "Request has expired", { fields: times() });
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
