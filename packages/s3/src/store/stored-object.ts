/**
 * What the gateway knows of an object: the attributes of its file, and the record in
 * `trusted.cfs.s3.object`. A directory with a record is a folder marker.
 *
 * Invariant: what describes the bytes (ETag, checksum, parts) counts only while the file has the
 * size and the mtime that the record names. So a write through a mount changes the ETag.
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

/** `bytes`: the value of the attribute `recordName`. */
export function objectOf(attributes: Attributes, bytes: Uint8Array | null): StoredObject {
  const decoded = bytes === null ? null : decodeStored(bytes);
  const record = isRecord(decoded) ? decoded : null;
  const isFolder = attributes.kind === "directory";
  const { mtime } = attributes;
  const isUnchanged = record?.size === attributes.sizeBytes && record.mtime[0] === mtime.sec && record.mtime[1] === mtime.nsec;
  const intact = isFolder || isUnchanged ? record : null;
  return {
    attributes,
    sizeBytes: isFolder ? 0 : attributes.sizeBytes,
    modified: intact === null ? mtime : { sec: intact.mtime[0], nsec: intact.mtime[1] },
    etag: intact?.etag ?? etagOfFile(attributes),
    checksum: intact?.checksum ?? null,
    partCount: intact?.parts ?? 0,
    headers: record?.headers ?? [],
    metadata: record?.metadata ?? [],
    versionId: intact?.version ?? null,
    hasRecord: bytes !== null,
    isIntact: intact !== null,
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
