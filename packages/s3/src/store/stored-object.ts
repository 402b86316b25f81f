/**
 * What the gateway knows of an object: the attributes of its file, and the record in
 * `trusted.cfs.s3.object`. A directory with a record is a folder marker.
 *
 * Invariant: nothing describes bytes that the file no longer has. ETag, checksum and parts count
 * only while it has the size and the mtime that the record names. Version id, metadata and
 * Content-Encoding also count after a `touch`, once the bytes were compared (touched-files.ts).
 */
import { hash } from "node:crypto";
import type { Attributes, Time, Vfs } from "@cfs/vfs";
import { checksumAlgorithms } from "../http/checksums.ts";
import type { Checksum } from "../http/checksums.ts";
import { decodeStored, encodeStored, storedBytes, storedName } from "./xattrs.ts";

export type Pairs = readonly (readonly [name: string, value: string])[];

export interface Part {
  readonly sizeBytes: number;
  /** In base64, by the algorithm of the object. */
  readonly checksum: string | null;
}

/** What a client says about an object, apart from its bytes. Values have a character for a byte. */
export interface Labels {
  /** Content-Type and its kin, with names in lower case. */
  readonly headers: Pairs;
  /** Names are without `x-amz-meta-`. */
  readonly metadata: Pairs;
}

export interface Description extends Labels {
  /** Without quotes. With null the ETag is that of a file from a mount. */
  readonly etag: string | null;
  /** The value of a composite checksum ends with a dash and the number of parts. */
  readonly checksum?: Checksum | null;
  readonly parts?: readonly Part[];
  /** These are Unicode. */
  readonly tags?: Pairs;
}

export interface StoredObject extends Labels {
  readonly attributes: Attributes;
  readonly sizeBytes: number;
  readonly modified: Time;
  /** Without quotes. */
  readonly etag: string;
  readonly checksum: Checksum | null;
  /** 0 unless it was uploaded in parts. */
  readonly partCount: number;
  readonly versionId: string | null;
  readonly hasRecord: boolean;
  /** It has a record, and nobody has written to the file since. */
  readonly isIntact: boolean;
  /** What can prove its bytes. Null if it has another size than the upload, or that has no MD5. */
  readonly uploaded: { readonly etag: string; readonly partCount: number } | null;
  /**
   * Only the bytes can tell whether it still has its version id and metadata. Here it lacks them.
   */
  readonly isInDoubt: boolean;
  /** The record cannot be read. The other fields are then those of a file without one. */
  readonly isDamaged: boolean;
}

/** The JSON of a record. */
interface ObjectRecord extends Labels {
  readonly size: number;
  readonly mtime: readonly [sec: number, nsec: number];
  readonly etag: string | null;
  readonly checksum: Checksum | null;
  readonly parts: number;
  readonly version: string | null;
  /** A later mtime at which the file had the same bytes. False once it had other ones. */
  readonly compared?: readonly [sec: number, nsec: number] | false;
}

export const recordName: string = storedName("object");

export function encodeRecord(description: Description, sizeBytes: number, mtime: Time, version: string | null): Uint8Array {
  const { etag, headers, metadata, checksum = null, parts = [] } = description;
  const record: ObjectRecord = {
    size: sizeBytes,
    mtime: [mtime.sec, mtime.nsec],
    etag,
    checksum,
    parts: parts.length,
    version,
    headers,
    metadata,
  };
  return encodeStored(record);
}

/** `sameAt`: the mtime at which the file had the uploaded bytes. Null if it had other ones. */
export function withVerdict(record: Uint8Array, sameAt: Time | null): Uint8Array {
  return encodeStored({ ...(decodeStored(record) as object), compared: sameAt === null ? false : [sameAt.sec, sameAt.nsec] });
}

export function arePairs(value: unknown): value is Pairs {
  return (
    Array.isArray(value) &&
    value.every((pair) => Array.isArray(pair) && pair.length === 2 && pair.every((text) => typeof text === "string"))
  );
}

export const keptHeaders: readonly string[] = [
  "cache-control",
  "content-disposition",
  "content-encoding",
  "content-language",
  "content-type",
  "expires",
];

/** Node.js throws a TypeError for a header that fails one of these two. */
export function isHeaderValue(value: unknown): boolean {
  return typeof value === "string" && /^[\t\x20-\x7e\x80-\xff]*$/.test(value);
}

export function isHeaderName(name: string): boolean {
  return /^[!#$%&'*+.^_`|~0-9a-z-]+$/.test(name);
}

function isRecord(value: unknown): value is ObjectRecord {
  if (typeof value !== "object" || value === null) return false;
  const { size, mtime, etag, checksum, parts, version, headers, metadata } = value as ObjectRecord;
  const isSmall = (number: number): boolean => Number.isSafeInteger(number) && Math.abs(number) < 2 ** 40;
  return (
    Number.isSafeInteger(size) &&
    Array.isArray(mtime) &&
    mtime.length === 2 &&
    mtime.every(isSmall) &&
    isSmall(parts) &&
    [etag, version].every((text) => text === null || isHeaderValue(text)) &&
    (checksum === null || (checksumAlgorithms.includes(checksum?.algorithm) && isHeaderValue(checksum.value))) &&
    arePairs(headers) &&
    headers.every(([name, text]) => keptHeaders.includes(name) && isHeaderValue(text)) &&
    arePairs(metadata) &&
    metadata.every(([name, text]) => isHeaderName(name) && isHeaderValue(text))
  );
}

/** It looks like the ETag of an upload in parts, so that no client takes it for an MD5. */
function etagOfFile({ ino, sizeBytes, mtime }: Attributes): string {
  return `${hash("sha256", `${ino} ${sizeBytes} ${mtime.sec} ${mtime.nsec}`).slice(0, 32)}-1`;
}

function isAt(stored: unknown, { sec, nsec }: Time): boolean {
  return Array.isArray(stored) && stored[0] === sec && stored[1] === nsec;
}

function uploadedOf({ etag, parts }: ObjectRecord): StoredObject["uploaded"] {
  return etag !== null && (parts > 0 || !etag.includes("-")) ? { etag, partCount: parts } : null;
}

function isEncoding([name]: Pairs[number]): boolean {
  return name === "content-encoding";
}

function saysMoreOfBytes({ version, metadata, headers }: ObjectRecord): boolean {
  return version !== null || metadata.length > 0 || headers.some(isEncoding);
}

/** `bytes`: the value of the attribute `recordName`. */
export function objectOf(attributes: Attributes, bytes: Uint8Array | null): StoredObject {
  const decoded = bytes === null ? null : decodeStored(bytes);
  const record = isRecord(decoded) ? decoded : null;
  const isFolder = attributes.kind === "directory";
  const { mtime } = attributes;
  const mayBeSame = record?.size === attributes.sizeBytes && record.compared !== false;
  const intact = isFolder || (mayBeSame && isAt(record.mtime, mtime)) ? record : null;
  const same = intact ?? (mayBeSame && isAt(record.compared, mtime) ? record : null);
  const uploaded = mayBeSame && !isFolder ? uploadedOf(record) : null;
  return {
    attributes,
    sizeBytes: isFolder ? 0 : attributes.sizeBytes,
    modified: intact === null ? mtime : { sec: intact.mtime[0], nsec: intact.mtime[1] },
    etag: intact?.etag ?? etagOfFile(attributes),
    checksum: intact?.checksum ?? null,
    partCount: intact?.parts ?? 0,
    headers: same?.headers ?? record?.headers.filter((header) => !isEncoding(header)) ?? [],
    // Sync tools keep times and sums there, under any name.
    metadata: same?.metadata ?? [],
    versionId: same?.version ?? null,
    hasRecord: bytes !== null,
    isIntact: intact !== null,
    uploaded,
    isInDoubt: same === null && uploaded !== null && record !== null && saysMoreOfBytes(record),
    isDamaged: bytes !== null && record === null,
  };
}

export async function describe(vfs: Vfs, attributes: Attributes): Promise<StoredObject> {
  return objectOf(attributes, await storedBytes(vfs, attributes.ino, "object"));
}

/** Whether both are one file with the same bytes. */
export function isSameContent(one: Attributes, other: Attributes): boolean {
  return (
    one.ino === other.ino && one.sizeBytes === other.sizeBytes && one.mtime.sec === other.mtime.sec && one.mtime.nsec === other.mtime.nsec
  );
}
