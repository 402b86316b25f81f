/** The conditions of a change of a key. The caller makes the check and the change atomic. */
import { S3Error } from "../http/s3-error.ts";
import { noSuchKey } from "./open-object.ts";
import type { StoredObject } from "./stored-object.ts";

export interface WriteConditions {
  /** As in the header. */
  readonly ifMatch?: string | undefined;
  /** As in the header. */
  readonly ifNoneMatch?: string | undefined;
  readonly unmodifiedSinceSec?: number | undefined;
  /** A delete can ask for exactly this time and size. */
  readonly modifiedSec?: number | undefined;
  readonly sizeBytes?: number | undefined;
}

export function preconditionFailed(condition: string): S3Error {
  return new S3Error("PreconditionFailed", "At least one of the pre-conditions you specified did not hold.", {
    fields: { Condition: condition },
  });
}

/**
 * `list` is the value of If-Match or If-None-Match. Clients send tags, and also the star, with and
 * without quotes. A weak tag fits only in the weak comparison (RFC 9110, section 8.8.3.2).
 */
export function matchesEtag(list: string, etag: string, comparison: "strong" | "weak"): boolean {
  // A comma between quotes is part of its tag.
  for (const [item] of list.matchAll(/(?:"[^"]*"|[^,])+/g)) {
    const tag = comparison === "weak" ? item.trim().replace(/^W\//, "") : item.trim();
    if (["*", '"*"', etag, `"${etag}"`].includes(tag)) return true;
  }
  return false;
}

/** In the order of RFC 9110, section 13.2.2. As at AWS, If-Match without an object is NoSuchKey. */
export function checkConditions(conditions: WriteConditions, key: string, current: StoredObject | null): void {
  const { ifMatch, ifNoneMatch, unmodifiedSinceSec, modifiedSec, sizeBytes } = conditions;
  if (ifMatch !== undefined && current === null) throw noSuchKey(key);
  if (current === null) return;
  if (ifMatch !== undefined && !matchesEtag(ifMatch, current.etag, "strong")) throw preconditionFailed("If-Match");
  if (ifMatch === undefined && current.modified.sec > (unmodifiedSinceSec ?? Infinity)) throw preconditionFailed("If-Unmodified-Since");
  if (ifNoneMatch !== undefined && matchesEtag(ifNoneMatch, current.etag, "weak")) throw preconditionFailed("If-None-Match");
  if (modifiedSec !== undefined && modifiedSec !== current.modified.sec) throw preconditionFailed("x-amz-if-match-last-modified-time");
  if (sizeBytes !== undefined && sizeBytes !== current.sizeBytes) throw preconditionFailed("x-amz-if-match-size");
}
