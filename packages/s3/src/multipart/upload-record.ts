/** What CreateMultipartUpload says about the object, kept as JSON until the upload is completed. */
import { checksumAlgorithms } from "../http/checksums.ts";
import type { ChecksumAlgorithm } from "../http/checksums.ts";
import { arePairs, isHeaderName, isHeaderValue, keptHeaders } from "../store/stored-object.ts";
import type { Labels, Pairs } from "../store/stored-object.ts";

export const checksumTypes = ["COMPOSITE", "FULL_OBJECT"] as const;

export interface ChecksumPlan {
  readonly algorithm: ChecksumAlgorithm;
  /** A composite checksum is one of the parts' checksums. */
  readonly type: (typeof checksumTypes)[number];
}

export interface UploadRecord extends Labels {
  readonly key: string;
  /** Who began it. */
  readonly uid: number;
  readonly startMs: number;
  readonly tags: Pairs;
  readonly checksum: ChecksumPlan | null;
  /** The headers about ACL and lock, for the hooks of the store. */
  readonly laterHeaders: Pairs;
}

export function isUploadRecord(value: unknown): value is UploadRecord {
  if (typeof value !== "object" || value === null) return false;
  const { key, uid, startMs, headers, metadata, tags, checksum, laterHeaders } = value as UploadRecord;
  return (
    typeof key === "string" &&
    [uid, startMs].every((number) => Number.isSafeInteger(number) && number >= 0 && number < 2 ** 48) &&
    (checksum === null || (checksumAlgorithms.includes(checksum?.algorithm) && checksumTypes.includes(checksum.type))) &&
    [headers, metadata, tags, laterHeaders].every(arePairs) &&
    headers.every(([name]) => keptHeaders.includes(name)) &&
    [...headers, ...metadata].every(([name, text]) => isHeaderName(name) && isHeaderValue(text))
  );
}
