/**
 * The parts of an object that was uploaded in parts, for GET with a part number and for its
 * attributes. They lie in `parts.0`, `parts.1` and so on, because an attribute holds 64 KiB.
 *
 * Format of each: [[size, checksum or null], …]
 */
import type { InodeNumber } from "@cfs/core";
import type { Vfs } from "@cfs/vfs";
import { isHeaderValue } from "./stored-object.ts";
import type { Part, StoredObject } from "./stored-object.ts";
import { damaged, readStored, writeStored } from "./xattrs.ts";

const partsPerPage = 1000;

export async function writeParts(vfs: Vfs, ino: InodeNumber, parts: readonly Part[]): Promise<void> {
  for (let at = 0; at < parts.length; at += partsPerPage) {
    const page = parts.slice(at, at + partsPerPage).map(({ sizeBytes, checksum }) => [sizeBytes, checksum]);
    await writeStored(vfs, ino, `parts.${at / partsPerPage}`, page);
  }
}

function isPart(value: unknown): value is [number, string | null] {
  return Array.isArray(value) && Number.isSafeInteger(value[0]) && value[0] >= 0 && (value[1] === null || isHeaderValue(value[1]));
}

/** Empty for an object that was not uploaded in parts. */
export async function readParts(vfs: Vfs, { attributes, partCount, sizeBytes }: StoredObject): Promise<Part[]> {
  const parts: Part[] = [];
  for (let number = 0; parts.length < partCount; number++) {
    const page = await readStored(vfs, attributes.ino, `parts.${number}`);
    if (!Array.isArray(page) || !page.every(isPart)) throw damaged(`parts.${number}`);
    for (const [size, checksum] of page) parts.push({ sizeBytes: size, checksum });
  }
  if (partCount > 0 && parts.reduce((sum, part) => sum + part.sizeBytes, 0) !== sizeBytes) throw damaged("parts.0");
  return parts;
}
