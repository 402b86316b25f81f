/**
 * The file of an encrypted object. It holds all that its key needs, so a copy without extended
 * attributes can still be decrypted.
 *
 *     file      | part | … | trailer |
 *     part      | magic 16 | chunk | … |
 *     chunk     | 64 KiB in AES-256-GCM, or less at the end of the part | tag 16 |
 *     trailer   | JSON {envelope, manifest} | its length 4, big endian | magic 16 |
 *     manifest  in base64: | nonce 12 | JSON in AES-256-GCM | tag 16 |
 *
 * Invariant: no key meets a nonce twice. Each attempt to write a part draws a salt, and so has a
 * key of its own, whose nonces count its chunks. The manifest fixes the order and the sizes of the
 * parts.
 */
import { createCipheriv, createDecipheriv, createHmac, timingSafeEqual } from "node:crypto";
import type { Random } from "@cfs/core";
import { checksumAlgorithms } from "../http/checksums.ts";
import type { Checksum } from "../http/checksums.ts";
import { isHeaderValue } from "../store/stored-object.ts";
import type { Part } from "../store/stored-object.ts";

export const magic: Buffer = Buffer.from("cfs encrypted 1\n");
export const cipherName = "aes-256-gcm";
export const chunkBytes: number = 64 << 10;
export const tagBytes = 16;
export const nonceBytes = 12;
export const footerBytes: number = 4 + magic.length;
/** 10,000 parts with SHA-256 take 1.6 MB. */
const trailerBytesMax = 2 << 20;
const saltBytes = 24;

/** Which key an object needs. */
export interface KeyLabel {
  /** Both are null for the key of a client. */
  readonly keyName: string | null;
  readonly keyId: string | null;
  /** The encryption context, as in its header. */
  readonly context: string;
}

export interface Envelope extends KeyLabel {
  readonly salt: string;
  /** Tells a wrong key from damage. The salt hides which objects have the same key. */
  readonly check: string;
}

export interface EncryptedPart extends Part {
  readonly salt: string;
}

/** It is sealed, because a checksum would confirm a guess of the content. */
export interface Manifest {
  readonly isMultipart: boolean;
  readonly checksum: Checksum | null;
  readonly parts: readonly EncryptedPart[];
}

export interface Trailer {
  readonly envelope: Envelope;
  /** Sealed. */
  readonly manifest: string;
}

function derive(key: Uint8Array, ...purpose: readonly (string | number | null)[]): Buffer {
  return createHmac("sha256", key).update(JSON.stringify(purpose)).digest();
}

export function newSalt(random: Pick<Random, "bytes">): string {
  return Buffer.from(random.bytes(new Uint8Array(saltBytes))).toString("base64");
}

export class ObjectKey {
  readonly envelope: Envelope;
  readonly manifestKey: Buffer;
  readonly #secret: Buffer;

  /** `master`: the key of the client, or a version of a named key. */
  constructor(master: Uint8Array, { keyName, keyId, context }: KeyLabel, salt: string) {
    this.#secret = derive(master, "cfs object", salt, keyName, keyId, context);
    this.manifestKey = derive(this.#secret, "manifest");
    this.envelope = { keyName, keyId, context, salt, check: derive(this.#secret, "check").toString("hex") };
  }

  /** Null for another master key, and for an envelope that was changed. */
  static open(master: Uint8Array, envelope: Envelope): ObjectKey | null {
    const key = new ObjectKey(master, envelope, envelope.salt);
    return timingSafeEqual(Buffer.from(key.envelope.check), Buffer.from(envelope.check)) ? key : null;
  }

  partKey(salt: string): Buffer {
    return derive(this.#secret, "part", salt);
  }

  /** A part that is sent again keeps its ETag, so the order of the two arrivals does not matter. */
  etag(partNumber: number, md5: string): string {
    return derive(this.#secret, "etag", partNumber, md5).toString("hex", 0, 16);
  }
}

/** Of a part with so many bytes of content. */
export function storedPartBytes(sizeBytes: number): number {
  return magic.length + sizeBytes + tagBytes * Math.ceil(sizeBytes / chunkBytes);
}

export function contentBytes({ parts }: Manifest): number {
  return parts.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

function jsonOf(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString());
  } catch {
    return null;
  }
}

export function isEnvelope(value: unknown): value is Envelope {
  if (typeof value !== "object" || value === null) return false;
  const { keyName, keyId, context, salt, check } = value as Envelope;
  const names = keyName === null && keyId === null ? [] : [keyName, keyId];
  return [...names, context, salt, check].every(isHeaderValue) && /^[0-9a-f]{64}$/.test(check);
}

function isPart(part: EncryptedPart | null): boolean {
  if (part === null || !Number.isSafeInteger(part.sizeBytes) || part.sizeBytes < 0) return false;
  return typeof part.salt === "string" && (part.checksum === null || isHeaderValue(part.checksum));
}

/** A client with its own key can seal anything. */
function isManifest(value: unknown): value is Manifest {
  if (typeof value !== "object" || value === null) return false;
  const { isMultipart, checksum, parts } = value as Manifest;
  if (checksum !== null && !(checksumAlgorithms.includes(checksum?.algorithm) && isHeaderValue(checksum.value))) return false;
  return typeof isMultipart === "boolean" && Array.isArray(parts) && parts.every(isPart);
}

/** `partNumber` is 0 for a whole object, so that no part can pass for it. */
export function sealManifest(manifestKey: Buffer, partNumber: number, manifest: Manifest, random: Pick<Random, "bytes">): string {
  const nonce = random.bytes(new Uint8Array(nonceBytes));
  const cipher = createCipheriv(cipherName, manifestKey, nonce).setAAD(Buffer.from(String(partNumber)));
  return Buffer.concat([nonce, cipher.update(JSON.stringify(manifest)), cipher.final(), cipher.getAuthTag()]).toString("base64");
}

/** Null if it is damaged. */
export function openManifest(manifestKey: Buffer, partNumber: number, sealed: string): Manifest | null {
  const bytes = Buffer.from(sealed, "base64");
  if (bytes.length < nonceBytes + tagBytes) return null;
  const decipher = createDecipheriv(cipherName, manifestKey, bytes.subarray(0, nonceBytes));
  decipher.setAAD(Buffer.from(String(partNumber))).setAuthTag(bytes.subarray(-tagBytes));
  try {
    const manifest = jsonOf(Buffer.concat([decipher.update(bytes.subarray(nonceBytes, -tagBytes)), decipher.final()]));
    return isManifest(manifest) ? manifest : null;
  } catch {
    return null;
  }
}

export function encodeTrailer(trailer: Trailer): Buffer {
  const [json, length] = [Buffer.from(JSON.stringify(trailer)), Buffer.alloc(4)];
  length.writeUInt32BE(json.length);
  return Buffer.concat([json, length, magic]);
}

/** `end`: the last bytes of a file. Null unless they end a trailer that fits into that file. */
export function trailerBytesOf(end: Buffer, fileBytes: number): number | null {
  if (end.length < footerBytes || !end.subarray(-magic.length).equals(magic)) return null;
  const sizeBytes = end.readUInt32BE(end.length - footerBytes) + footerBytes;
  return sizeBytes <= Math.min(fileBytes, trailerBytesMax) ? sizeBytes : null;
}

/** Null if it is damaged. */
export function decodeTrailer(bytes: Buffer): Trailer | null {
  if (trailerBytesOf(bytes, bytes.length) !== bytes.length) return null;
  const trailer = jsonOf(bytes.subarray(0, -footerBytes)) as Trailer | null;
  return isEnvelope(trailer?.envelope) && typeof trailer.manifest === "string" ? trailer : null;
}
