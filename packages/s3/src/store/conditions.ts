/** The conditions of a change of a key. The caller makes the check and the change atomic. */
import { S3Error } from "../http/s3-error.ts";
import { noSuchKey } from "./open-object.ts";
import type { StoredObject } from "./stored-object.ts";

export interface WriteConditions {
  /** As in the header. */
  readonly ifMatch?: string | undefined;
  /** If-None-Match: * */
  readonly mustBeNew?: boolean;
}

export function preconditionFailed(condition: string): S3Error {
  return new S3Error("PreconditionFailed", "At least one of the pre-conditions you specified did not hold.", {
    fields: { Condition: condition },
  });
}

/** `list` is the value of If-Match or If-None-Match. Clients send ETags with and without quotes. */
export function matchesEtag(list: string, etag: string): boolean {
  return list.split(",").some((item) => ["*", etag, `"${etag}"`].includes(item.trim()));
}

export function checkConditions({ ifMatch, mustBeNew }: WriteConditions, key: string, current: StoredObject | null): void {
  if (ifMatch !== undefined && current === null) throw noSuchKey(key);
  if (current === null) return;
  if (ifMatch !== undefined && !matchesEtag(ifMatch, current.etag)) throw preconditionFailed("If-Match");
  if (mustBeNew === true) throw preconditionFailed("If-None-Match");
}
