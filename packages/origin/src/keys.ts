/**
 * From keys to names. Both are bytes here: one char for each byte of their UTF-8.
 *
 * Invariant: a name is one part of a key, so no key leads out of its directory.
 */
import type { Name } from "@cfs/core";
import { fileSizeMax, isUsableName } from "@cfs/namespace";
import type { Moment } from "@cfs/namespace";

export interface ObjectFacts {
  readonly sizeBytes: number;
  /** Without its quotes. */
  readonly etag: string;
  readonly mtime: Moment;
}

export interface KeyPage {
  readonly objects: readonly (ObjectFacts & { readonly key: string })[];
  /** Each ends with a slash. */
  readonly prefixes: readonly string[];
  /** Null at the end. */
  readonly token: string | null;
}

export type ListedFile = ObjectFacts & { readonly name: Name };

export interface NamePage {
  readonly files: readonly ListedFile[];
  readonly directories: readonly Name[];
  readonly skipped: readonly string[];
}

const etagBytesMax = 256;
/** Of the key that `add` writes and deletes. No listing shows it. */
export const probeName = ".cfs-probe-";

export function bytesOfText(text: string): string {
  return Buffer.from(text).toString("latin1");
}

export function textOfBytes(bytes: string): string {
  return Buffer.from(bytes, "latin1").toString();
}

/** As a listing with `encoding-type=url` has it. */
export function decodeKey(encoded: string): string {
  return bytesOfText(encoded).replace(/\+|%([\da-f]{2})/gi, (_, hex?: string) =>
    hex === undefined ? " " : String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** Without an ETag no read could tell one version from the next. */
export function isUsableEtag(etag: string): boolean {
  return /^[!#-~]+$/.test(etag) && etag.length <= etagBytesMax;
}

export function isUsableObject({ sizeBytes, etag }: ObjectFacts): boolean {
  return Number.isSafeInteger(sizeBytes) && sizeBytes >= 0 && sizeBytes <= fileSizeMax && isUsableEtag(etag);
}

export function namesOf(prefix: string, { objects, prefixes }: KeyPage): NamePage {
  const page = { files: [] as ListedFile[], directories: [] as Name[], skipped: [] as string[] };
  for (const key of prefixes) {
    const name = key.slice(prefix.length, -1);
    if (key.startsWith(prefix) && key.endsWith("/") && isUsableName(name)) page.directories.push(name);
    else if (key !== prefix) page.skipped.push(key);
  }
  for (const { key, ...facts } of objects) {
    const name = key.slice(prefix.length);
    if (name.startsWith(probeName)) continue;
    if (key.startsWith(prefix) && isUsableName(name) && isUsableObject(facts)) page.files.push({ name, ...facts });
    // Consoles make a folder by an empty object that has its prefix as the key.
    else if (key !== prefix || facts.sizeBytes > 0) page.skipped.push(key);
  }
  return page;
}
