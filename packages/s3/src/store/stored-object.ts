/**
 * What the gateway knows of an object: the attributes of its file, and the record in
 * `trusted.cfs.s3.object`. A directory with a record is a folder marker.
 *
 * Invariant: nothing describes bytes that the file no longer has. ETag, checksum and parts count
 * only while it has the size and the mtime that the record names. Version id, metadata, encryption
 * and Content-Encoding also count after a `touch`, once the bytes were compared (touched-files.ts).
 */
import { hash } from "node:crypto";
import type { Attributes, Time, Vfs } from "@cfs/vfs";
import { checksumAlgorithms } from "../http/checksums.ts";
import type { Checksum } from "../http/checksums.ts";
import { decodeStored, encodeStored, encryptedVersion, storedBytes, storedName, storedVersion } from "./xattrs.ts";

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

/** What is known of an encrypted object or part without its key. */
export interface Encrypted {
  /** Of the content. The file is longer. */
  readonly sizeBytes: number;
  /** Null for the key of a client. */
  readonly keyName: string | null;
  /** The CRC of the file in base64, which tells a `touch` from an edit. */
  readonly sum: string;
  /** Of an object: the SHA-256 of its trailer in base64. */
  readonly trailerHash?: string;
  /** Of a part, which has no trailer: its sealed manifest. */
  readonly manifest?: string;
}

export interface Description extends Labels {
  /** With it, checksum and parts are in the sealed manifest, and no attribute gets them. */
  readonly encrypted?: Encrypted | null;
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
  readonly encrypted: Encrypted | null;
  /** Its upload was encrypted, whatever the file holds now. */
  readonly wasEncrypted: boolean;
  /** As a client sees it. */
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
  readonly encrypted?: Encrypted;
  /** Of an encrypted file: an mtime at which it had other bytes. It may get the right ones back. */
  readonly differed?: readonly [sec: number, nsec: number];
}

export const recordName: string = storedName("object");

export function encodeRecord(description: Description, sizeBytes: number, mtime: Time, version: string | null): Uint8Array {
  const { etag, headers, metadata, checksum = null, parts = [], encrypted = null } = description;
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
  return encrypted === null ? encodeStored(record) : encodeStored({ ...record, checksum: null, parts: 0, encrypted }, encryptedVersion);
}

/** `isSame`: whether the file had the uploaded bytes at this mtime. */
export function withVerdict(record: Uint8Array, { sec, nsec }: Time, isSame: boolean): Uint8Array {
  const other = record[0] === storedVersion ? { compared: false } : { differed: [sec, nsec] };
  return encodeStored(
    { ...(decodeStored(record, encryptedVersion) as object), ...(isSame ? { compared: [sec, nsec] } : other) },
    record[0],
  );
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

function isEncrypted(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const { sizeBytes, keyName, sum, trailerHash = "", manifest = "" } = value as Encrypted;
  const areTexts = [keyName === null ? "" : keyName, sum, trailerHash, manifest].every(isHeaderValue);
  return Number.isSafeInteger(sizeBytes) && sizeBytes >= 0 && areTexts && /^[A-Za-z0-9+/]{11}=$/.test(sum);
}

function isRecord(value: unknown, format: number | undefined): value is ObjectRecord {
  if (typeof value !== "object" || value === null) return false;
  const { size, mtime, etag, checksum, parts, version, headers, metadata, encrypted } = value as ObjectRecord;
  const isSmall = (number: number): boolean => Number.isSafeInteger(number) && Math.abs(number) < 2 ** 40;
  return (
    (format === encryptedVersion ? isEncrypted(encrypted) : encrypted === undefined) &&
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

function uploadedOf({ etag, parts, encrypted }: ObjectRecord): StoredObject["uploaded"] {
  return etag !== null && (parts > 0 || encrypted !== undefined || !etag.includes("-")) ? { etag, partCount: parts } : null;
}

function isEncoding([name]: Pairs[number]): boolean {
  return name === "content-encoding";
}

function saysMoreOfBytes({ version, metadata, headers, encrypted }: ObjectRecord): boolean {
  return encrypted !== undefined || version !== null || metadata.length > 0 || headers.some(isEncoding);
}

/** `bytes`: the value of the attribute `recordName`. */
export function objectOf(attributes: Attributes, bytes: Uint8Array | null): StoredObject {
  const decoded = bytes === null ? null : decodeStored(bytes, encryptedVersion);
  const record = isRecord(decoded, bytes?.[0]) ? decoded : null;
  const isFolder = attributes.kind === "directory";
  const { mtime } = attributes;
  const mayBeSame = record?.size === attributes.sizeBytes && record.compared !== false && !isAt(record.differed, mtime);
  const intact = isFolder || (mayBeSame && isAt(record.mtime, mtime)) ? record : null;
  const same = intact ?? (mayBeSame && isAt(record.compared, mtime) ? record : null);
  const uploaded = mayBeSame && !isFolder ? uploadedOf(record) : null;
  const encrypted = mayBeSame && !isFolder ? (record.encrypted ?? null) : null;
  return {
    attributes,
    encrypted,
    wasEncrypted: !isFolder && record?.encrypted !== undefined,
    sizeBytes: isFolder ? 0 : (encrypted ?? attributes).sizeBytes,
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
