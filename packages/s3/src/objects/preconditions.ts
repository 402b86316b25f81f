/** The conditional headers of requests (RFC 9110, section 13.2.2). */
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { matchesEtag, preconditionFailed } from "../store/conditions.ts";
import type { WriteConditions } from "../store/conditions.ts";
import type { StoredObject } from "../store/stored-object.ts";

export const writeConditionHeaders: readonly string[] = ["if-match", "if-none-match", "if-unmodified-since"];
const sizeHeader = "x-amz-if-match-size";
const timeHeader = "x-amz-if-match-last-modified-time";
export const deleteConditionHeaders: readonly string[] = [...writeConditionHeaders, sizeHeader, timeHeader];

/** A read ignores a bad date. A change must not, because it would then happen in any case. */
export function conditionSecOf(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  // Without a zone, gateways in two zones would disagree.
  const sec = /\d:\d\d(\.\d+)? ?(GMT|UTC|Z|[+-]\d\d:?\d\d)$/.test(text) ? secondsOf(text) : Number.NaN;
  if (Number.isNaN(sec)) throw new S3Error("InvalidArgument", `${name} must be a time such as "Thu, 31 Jan 2030 12:00:00 GMT".`);
  return sec;
}

export function conditionBytesOf(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (!/^\d{1,16}$/.test(text)) throw new S3Error("InvalidArgument", `${name} must be a number of bytes.`);
  return Number(text);
}

/** Undefined if none is set, because such a change need not look at the old object. */
export function unlessEmpty(conditions: WriteConditions): WriteConditions | undefined {
  return Object.values(conditions).some((value) => value !== undefined) ? conditions : undefined;
}

/** The server has refused the headers that the operation does not list. */
export function writeConditionsOf({ headers }: Pick<S3Request, "headers">): WriteConditions | undefined {
  return unlessEmpty({
    ifMatch: headers.get("if-match"),
    ifNoneMatch: headers.get("if-none-match"),
    unmodifiedSinceSec: conditionSecOf("If-Unmodified-Since", headers.get("if-unmodified-since")),
    modifiedSec: conditionSecOf(timeHeader, headers.get(timeHeader)),
    sizeBytes: conditionBytesOf(sizeHeader, headers.get(sizeHeader)),
  });
}

/** NaN for a missing header and for a bad date. Both compare as false, and so are ignored. */
export function secondsOf(date: string | undefined): number {
  return Math.floor(Date.parse(date ?? "") / 1000);
}

/**
 * Throws if If-Match or If-Unmodified-Since fails. Returns false if the client has the object
 * already. `prefix` is that of the four headers.
 */
export function isWanted({ headers }: Pick<S3Request, "headers">, { etag, modified }: StoredObject, prefix = ""): boolean {
  const ifMatch = headers.get(`${prefix}if-match`);
  if (ifMatch !== undefined && !matchesEtag(ifMatch, etag, "strong")) throw preconditionFailed(`${prefix}If-Match`);
  if (ifMatch === undefined && modified.sec > secondsOf(headers.get(`${prefix}if-unmodified-since`)))
    throw preconditionFailed(`${prefix}If-Unmodified-Since`);
  const ifNoneMatch = headers.get(`${prefix}if-none-match`);
  if (ifNoneMatch !== undefined) return !matchesEtag(ifNoneMatch, etag, "weak");
  return !(modified.sec <= secondsOf(headers.get(`${prefix}if-modified-since`)));
}
