/** What CreateMultipartUpload says about the object, kept as JSON until the upload is completed. */
import { isEnvelope } from "../encryption/encrypted-file.ts";
import type { Envelope } from "../encryption/encrypted-file.ts";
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

export interface UploadEncryption {
  readonly envelope: Envelope;
  /** The headers of the start, by which a policy judges the later requests. */
  readonly asked: Pairs;
  /**
   * In hexadecimal, with the key of a client, which a completion need not send. It opens the
   * checksums, and no content.
   */
  readonly manifestKey: string | null;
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
  readonly encryption?: UploadEncryption;
}

function isEncryption(value: UploadEncryption | null): boolean {
  if (value === null || !isEnvelope(value.envelope) || !arePairs(value.asked)) return false;
  return value.manifestKey === null || (typeof value.manifestKey === "string" && /^[0-9a-f]{64}$/.test(value.manifestKey));
}

export function isUploadRecord(value: unknown): value is UploadRecord {
  if (typeof value !== "object" || value === null) return false;
  const { key, uid, startMs, headers, metadata, tags, checksum, laterHeaders, encryption } = value as UploadRecord;
  return (
    (encryption === undefined || isEncryption(encryption)) &&
    typeof key === "string" &&
    [uid, startMs].every((number) => Number.isSafeInteger(number) && number >= 0 && number < 2 ** 48) &&
    (checksum === null || (checksumAlgorithms.includes(checksum?.algorithm) && checksumTypes.includes(checksum.type))) &&
    [headers, metadata, tags, laterHeaders].every(arePairs) &&
    headers.every(([name]) => keptHeaders.includes(name)) &&
    [...headers, ...metadata].every(([name, text]) => isHeaderName(name) && isHeaderValue(text))
  );
}
