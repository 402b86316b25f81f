/**
 * Signature version 4 of a request, in the Authorization header or in a presigned URL.
 *
 * Invariant: the signature covers method, host, path, query and every `x-amz-` header. So whoever
 * holds a presigned URL can add nothing to what it allows.
 */
import type { ChunkSigning } from "../http/chunk-decoder.ts";
import { presignedSecondsMax } from "../http/limits.ts";
import { type RequestHead, uriEncoded, uriEncodedPath } from "../http/request-head.ts";
import { S3Error } from "../http/s3-error.ts";
import type { AccessKey } from "./caller.ts";
import type { SignatureClaim } from "./request-signature.ts";
import { checkLife, checkSkew } from "./signature-time.ts";
import {
  type Credential,
  parseCredential,
  sha256Of,
  signatureAlgorithm,
  signatureMismatch,
  Signer,
  timestampOf,
  unsupportedSignature,
} from "./signer.ts";

interface SignatureParts {
  readonly credential: Credential;
  readonly signedHeaders: readonly string[];
  readonly signature: string;
  readonly payloadHash: string;
  /** Null unless it is presigned. */
  readonly lifeSeconds: number | null;
}

function partsOfHeader({ headers }: RequestHead, authorization: string): SignatureParts {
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

function partsOfQuery({ query, headers }: RequestHead): SignatureParts {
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

function checkCoverage({ headers }: RequestHead, { signedHeaders }: SignatureParts): void {
  for (const name of ["host", ...headers.keys()]) {
    const mustBeSigned = name === "host" || (name.startsWith("x-amz-") && name !== "x-amz-content-sha256");
    if (mustBeSigned && !signedHeaders.includes(name))
      throw new S3Error("AccessDenied", "There were headers present in the request which were not signed.", {
        fields: { HeadersNotSigned: name },
      });
  }
}

/** The canonical request behind its path. */
function canonicalRest({ query, headers }: RequestHead, { signedHeaders, payloadHash }: SignatureParts): string {
  const parameters = [...query]
    .filter(([name]) => name !== "X-Amz-Signature")
    .map(([name, value]) => [uriEncoded(name), uriEncoded(value)] as const)
    .toSorted(([left], [right]) => (left < right ? -1 : 1))
    .map(([name, value]) => `${name}=${value}`);
  let lines = "";
  for (const name of signedHeaders) lines += `${name}:${(headers.get(name) ?? "").replace(/[ \t]+/g, " ")}\n`;
  return `${parameters.join("&")}\n${lines}\n${signedHeaders.join(";")}\n${payloadHash}`;
}

function verify(head: RequestHead, claim: SignatureParts, key: AccessKey, nowMs: number): ChunkSigning {
  const { credential, lifeSeconds, signature } = claim;
  if (lifeSeconds === null) checkSkew(credential.signedAtMs, nowMs);
  else checkLife(credential.signedAtMs, lifeSeconds, nowMs);
  checkCoverage(head, claim);
  // A repeated name would multiply a long value in the text that is hashed.
  if (new Set(claim.signedHeaders).size < claim.signedHeaders.length) throw signatureMismatch();
  const signer = new Signer(key, credential);
  const rest = canonicalRest(head, claim);
  const canonical = `${head.method}\n${uriEncodedPath(head.path)}\n${rest}`;
  const text = signer.textOf("", sha256Of(canonical));
  if (signer.hasSigned(text, signature)) return { signer, signature };
  // Some clients sign the path as they send it. It decodes to the same key.
  if (signer.hasSigned(signer.textOf("", sha256Of(`${head.method}\n${head.rawPath}\n${rest}`)), signature)) return { signer, signature };
  throw signatureMismatch({ StringToSign: text, CanonicalRequest: canonical });
}

function claimOfParts(head: RequestHead, parts: SignatureParts): SignatureClaim {
  return { accessKey: parts.credential.accessKey, head, verify: (key, nowMs) => verify(head, parts, key, nowMs) };
}

export function claimOfV4Header(head: RequestHead, authorization: string): SignatureClaim {
  return claimOfParts(head, partsOfHeader(head, authorization));
}

export function claimOfV4Query(head: RequestHead): SignatureClaim {
  return claimOfParts(head, partsOfQuery(head));
}
