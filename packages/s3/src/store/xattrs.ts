/**
 * What the gateway stores beside files and directories: extended attributes `trusted.cfs.s3…`.
 * Only root may set those, so no user of a mount can forge one.
 *
 * Format: | version 1 | JSON in UTF-8 |
 * Only the records of encrypted objects and uploads have version 2. So a gateway of release 0.3.0
 * refuses them, and does not send ciphertext as content or add a plain part.
 */
import type { InodeNumber } from "@cfs/core";
import type { Vfs } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { durably } from "./durably.ts";
import type { Bucket } from "./store.ts";
import { hasCode, superuser } from "./walk.ts";

export const storedVersion = 1;
export const encryptedVersion = 2;

export function storedName(name: string): string {
  return `trusted.cfs.s3.${name}`;
}

export function damaged(name: string): S3Error {
  return new S3Error(
    "InternalError",
    `The attribute ${storedName(name)} is damaged or from a newer cfs. Store it again, or upgrade the gateway.`,
  );
}

export function encodeStored(value: unknown, version: number = storedVersion): Uint8Array {
  return Buffer.from(String.fromCharCode(version) + JSON.stringify(value));
}

/** Undefined if the bytes are damaged. */
export function decodeStored(bytes: Uint8Array, newest: number = storedVersion): unknown {
  if (bytes[0] !== storedVersion && bytes[0] !== newest) return undefined;
  try {
    return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset + 1, bytes.length - 1).toString());
  } catch {
    return undefined;
  }
}

export async function storedBytes(vfs: Vfs, ino: InodeNumber, name: string): Promise<Uint8Array | null> {
  // Each request asks for settings that most buckets lack, and an exception costs more.
  if (vfs.lacksXattr(ino, storedName(name))) return null;
  try {
    return await vfs.getXattr(ino, storedName(name));
  } catch (reason) {
    if (hasCode(reason, "NO_DATA")) return null;
    throw reason;
  }
}

/** Null if there is none. The caller checks the shape. */
export async function readStored(vfs: Vfs, ino: InodeNumber, name: string): Promise<unknown> {
  const bytes = await storedBytes(vfs, ino, name);
  const value = bytes === null ? null : decodeStored(bytes);
  if (value === undefined) throw damaged(name);
  return value;
}

/** Null removes it. It checks no permission, and does not wait for the server. */
export async function writeStored(vfs: Vfs, ino: InodeNumber, name: string, value: unknown, version?: number): Promise<void> {
  try {
    if (value === null) await vfs.removeXattr(ino, storedName(name), superuser);
    else await vfs.setXattr(ino, storedName(name), encodeStored(value, version), 0, false, superuser);
  } catch (reason) {
    if (!hasCode(reason, "NO_DATA")) throw reason;
  }
}

export function readSetting({ vfs, ino }: Bucket, name: string): Promise<unknown> {
  return readStored(vfs, ino, name);
}

/** It is durable on return. The caller checks the permission. */
export function writeSetting({ vfs, ino }: Bucket, name: string, value: unknown): Promise<void> {
  return durably(vfs, () => writeStored(vfs, ino, name, value));
}
