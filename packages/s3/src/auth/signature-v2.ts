/**
 * Signature version 2 of a request, in the Authorization header or in a presigned URL. boto3 and
 * s3cmd use it for their links.
 *
 * Invariant: the signature of a URL covers method, bucket, key, version, every `x-amz-` header or
 * parameter, and the parameter that selects the operation. So its holder can reach no other object
 * and no other operation. This version does not sign the parameters of a listing.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { type RequestHead, uriEncodedPath } from "../http/request-head.ts";
import { headerValueOf } from "../http/request-headers.ts";
import { routes } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import type { AccessKey } from "./caller.ts";
import type { SignatureClaim } from "./request-signature.ts";
import { checkEnd, checkSkew } from "./signature-time.ts";
import { signatureMismatch } from "./signer.ts";

/** The parameters that clients sign. Later ones, such as `retention`, are not in their lists. */
const classicParameters: ReadonlySet<string> = new Set([
  ..."accelerate acl analytics cors delete inventory lifecycle location logging metrics notification object-lock".split(" "),
  ..."partNumber policy replication requestPayment restore select select-type tagging torrent uploadId uploads".split(" "),
  ..."versionId versioning versions website".split(" "),
  ...routes.GetObject.query,
]);
/** With all that select an operation. Both kinds of listing show the same, and none signs it. */
const allParameters: ReadonlySet<string> = new Set([
  ...classicParameters,
  ...Object.values(routes).flatMap(({ subresource }) => (subresource === null || subresource === "list-type" ? [] : [subresource])),
]);
const ownParameters = ["AWSAccessKeyId", "Expires", "Signature"];
const contentHeaders = ["content-md5", "content-type"];

/** The text has one character for each byte. */
export function hasSignedV2({ secretKey }: AccessKey, text: string, signature: string): boolean {
  if (!/^[A-Za-z0-9+/]{27}=$/.test(signature)) return false;
  const expected = createHmac("sha1", secretKey).update(text, "latin1").digest("base64");
  return timingSafeEqual(Buffer.from(expected), Buffer.from(signature));
}

/** Clients move signed headers into the URL. They count as headers, so they must be signed. */
function withParameters({ headers, query }: RequestHead, isWanted: (name: string) => boolean): Map<string, string> {
  const all = new Map(headers);
  for (const [parameter, text] of query) {
    const name = parameter.toLowerCase();
    if (!isWanted(name)) continue;
    const value = headerValueOf(name, text);
    if ((all.get(name) ?? value) !== value) throw signatureMismatch({}, `The URL has another ${name} than the request.`);
    all.set(name, value);
  }
  return all;
}

function amzLines(head: RequestHead): string {
  const isAmz = (name: string): boolean => name.startsWith("x-amz-");
  const headers = withParameters(head, isAmz);
  const names = [...headers.keys()].filter(isAmz).toSorted();
  return names.map((name) => `${name}:${(headers.get(name) ?? "").trim()}\n`).join("");
}

/** Each spelling decodes to the same bucket and key. */
function pathsOf({ bucket, level, path, rawPath, isHosted }: RequestHead): string[] {
  if (level === "bucket") return [`/${bucket}/`, `/${bucket}`].map(uriEncodedPath);
  const start = isHosted ? `/${bucket}` : "";
  return [start + rawPath, start + uriEncodedPath(path)];
}

function queryOf({ query }: RequestHead, signed: ReadonlySet<string>): string {
  const names = [...query.keys()].filter((name) => signed.has(name)).toSorted();
  const pairs = names.map((name) => {
    const value = query.get(name) ?? "";
    // Values are signed without escapes, so one could swallow the `versionId` that follows it.
    const [, ...swallowed] = value.split("&");
    if (swallowed.some((pair) => allParameters.has(pair.split("=")[0] ?? "")))
      throw signatureMismatch({}, `The value of ${name} holds another parameter. Use signature version 4 for that.`);
    return value === "" ? name : `${name}=${Buffer.from(value).toString("latin1")}`;
  });
  return pairs.length === 0 ? "" : `?${pairs.join("&")}`;
}

/** The texts that a client may have signed. The first one is that of the specification. */
function textsOf(head: RequestHead, dates: readonly string[], lists: readonly ReadonlySet<string>[]): string[] {
  const start = [head.method, ...contentHeaders.map((name) => head.headers.get(name) ?? "")].join("\n");
  const lines = amzLines(head);
  const resources = pathsOf(head).flatMap((path) => lists.map((list) => path + queryOf(head, list)));
  return [...new Set(dates.flatMap((date) => resources.map((resource) => `${start}\n${date}\n${lines}${resource}`)))];
}

function mustHaveSigned(key: AccessKey, texts: readonly string[], signature: string, hint = ""): null {
  if (texts.some((text) => hasSignedV2(key, text, signature))) return null;
  throw signatureMismatch({ StringToSign: texts[0] ?? "" }, hint);
}

/** A number is no date. Otherwise the signature of a URL would fit a header too. */
function timeOfDate(text: string): number {
  const hasZone = /^[A-Za-z]{3,9}, \d\d?[ -][A-Za-z]{3}[ -]\d{2,4} \d\d:\d\d:\d\d (GMT|UTC|(GMT)?[+-]\d\d:?\d\d)$/.test(text);
  const iso = /^\d{8}T\d{6}Z$/.test(text) ? text.replace(/(....)(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:") : "";
  const timeMs = Date.parse(hasZone ? text : iso);
  if (Number.isNaN(timeMs)) throw new S3Error("AccessDenied", "AWS authentication requires a valid Date or x-amz-date header.");
  return timeMs;
}

export function claimOfV2Header(head: RequestHead, authorization: string): SignatureClaim {
  const [, accessKey, signature] = /^AWS ([^\s:]{1,128}):(\S+)$/.exec(authorization) ?? [];
  if (accessKey === undefined || signature === undefined)
    throw new S3Error("InvalidArgument", 'The Authorization header of signature version 2 has the form "AWS KEY:SIGNATURE".');
  const date = head.headers.get("date") ?? "";
  const amzDate = head.headers.get("x-amz-date");
  const signedAtMs = timeOfDate(amzDate ?? date);
  // Beside x-amz-date, some clients sign Date and others an empty line.
  const dates = amzDate === undefined ? [date] : ["", date];
  return {
    accessKey,
    head,
    verify(key, nowMs) {
      checkSkew(signedAtMs, nowMs);
      // Nobody hands out such a request, so the parameters that clients leave unsigned may be so.
      return mustHaveSigned(key, textsOf(head, dates, [classicParameters, allParameters]), signature);
    },
  };
}

/** Why the signature of a URL may not fit, if the request shows a likely cause. */
function hintFor({ query, headers }: RequestHead): string {
  const unsigned = [...query.keys()].find((name) => allParameters.has(name) && !classicParameters.has(name));
  if (unsigned !== undefined) return `Most clients do not sign "${unsigned}" in version 2. Use signature version 4 for this URL.`;
  return headers.has("content-type") ? "Version 2 signs Content-Type, so send the one that the URL was made for, or none." : "";
}

export function claimOfV2Query(sent: RequestHead): SignatureClaim {
  const [accessKey = "", expires = "", signature = ""] = ownParameters.map((name) => sent.query.get(name));
  if (accessKey === "" || accessKey.length > 128 || signature === "" || !/^\d{1,12}$/.test(expires))
    throw new S3Error("AccessDenied", "A URL of signature version 2 needs AWSAccessKeyId, Signature, and Expires in seconds since 1970.");
  const isContent = (name: string): boolean => contentHeaders.includes(name.toLowerCase());
  const head: RequestHead = {
    ...sent,
    headers: withParameters(sent, isContent),
    query: new Map([...sent.query].filter(([name]) => !ownParameters.includes(name) && !isContent(name))),
  };
  return {
    accessKey,
    head,
    verify(key, nowMs) {
      checkEnd(Number(expires) * 1000, nowMs);
      // A plus that came without its escape was read as a space.
      return mustHaveSigned(key, textsOf(head, [expires], [allParameters]), signature.replaceAll(" ", "+"), hintFor(head));
    },
  };
}
