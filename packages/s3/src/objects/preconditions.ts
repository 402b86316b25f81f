/** The conditional headers of requests (RFC 9110, section 13.2.2). */
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { matchesEtag, preconditionFailed } from "../store/conditions.ts";
import type { WriteConditions } from "../store/conditions.ts";
import type { StoredObject } from "../store/stored-object.ts";

export const writeConditionHeaders: readonly string[] = ["if-match", "if-none-match"];

export function writeConditionsOf({ headers }: Pick<S3Request, "headers">): WriteConditions | undefined {
  const [ifMatch, ifNoneMatch] = [headers.get("if-match"), headers.get("if-none-match")];
  if (ifNoneMatch !== undefined && ifNoneMatch.trim() !== "*")
    throw new S3Error("NotImplemented", 'For a write, If-None-Match can only be "*".');
  return ifMatch === undefined && ifNoneMatch === undefined ? undefined : { ifMatch, mustBeNew: ifNoneMatch !== undefined };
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
  if (ifMatch !== undefined && !matchesEtag(ifMatch, etag)) throw preconditionFailed(`${prefix}If-Match`);
  if (ifMatch === undefined && modified.sec > secondsOf(headers.get(`${prefix}if-unmodified-since`)))
    throw preconditionFailed(`${prefix}If-Unmodified-Since`);
  const ifNoneMatch = headers.get(`${prefix}if-none-match`);
  // This comparison is the weak one.
  if (ifNoneMatch !== undefined) return !matchesEtag(ifNoneMatch.replaceAll('W/"', '"'), etag);
  return !(modified.sec <= secondsOf(headers.get(`${prefix}if-modified-since`)));
}
