/**
 * The attributes of a file in the header `x-amz-meta-cfs-sync` of its object, as base64 of:
 *
 *   u8 version = 1 | varint mode, uid, gid, rdev | i64 mtime | varint nanoseconds
 *   | text link id | varint count | count times: text name, text value
 *
 * A text has its length before it. The body of a symbolic link is its target.
 */
import { constants } from "node:fs";
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import { typeOf } from "../folder.ts";
import type { Entry } from "../folder.ts";

export type Metadata = Pick<Entry, "mode" | "uid" | "gid" | "rdev" | "mtimeSec" | "mtimeNsec" | "linkId" | "xattrs">;

export const metadataKey = "cfs-sync";
/** S3 allows 2 KB for all names and values. */
export const metadataLengthMax = 1980;
const version = 1;
const { S_IFREG, S_IFDIR, S_IFLNK, S_IFIFO, S_IFSOCK, S_IFCHR, S_IFBLK } = constants;
const types: readonly number[] = [S_IFREG, S_IFDIR, S_IFLNK, S_IFIFO, S_IFSOCK, S_IFCHR, S_IFBLK];

/** Whether such a file would give a user more rights. The set-gid bit of a directory does not. */
export function givesPrivileges({ mode, xattrs }: Metadata): boolean {
  const type = typeOf({ mode });
  return type === S_IFCHR || type === S_IFBLK || (type === S_IFREG && ((mode & 0o6000) !== 0 || xattrs.has("security.capability")));
}

export function encodeMetadata({ mode, uid, gid, rdev, mtimeSec, mtimeNsec, linkId, xattrs }: Metadata): string {
  const writer = new ByteWriter().u8(version).varint(mode).varint(uid).varint(gid).varint(rdev).i64(mtimeSec).varint(mtimeNsec);
  writer.latin1(linkId).varint(xattrs.size);
  for (const [name, value] of xattrs) writer.latin1(name).latin1(value);
  return Buffer.from(writer.take()).toString("base64");
}

export function decodeMetadata(text: string): Metadata {
  const reader = new ByteReader(Buffer.from(text, "base64"), `the metadata ${metadataKey}`);
  if (reader.u8() !== version) throw new CfsError("NOT_SUPPORTED", "a newer release of cfs has written it; use that release");
  const [mode, uid, gid, rdev] = [reader.varint(), reader.varint(), reader.varint(), reader.varint()];
  const [mtimeSec, mtimeNsec, linkId] = [reader.i64(), reader.varint(), reader.latin1()];
  const xattrs = new Map<string, string>();
  for (let count = reader.varint(); count > 0; count--) xattrs.set(reader.latin1(), reader.latin1());
  reader.end();
  const hasNumbers = mode < 1 << 16 && Math.max(uid, gid) < 2 ** 32 - 1 && mtimeNsec < 1e9 && Number.isSafeInteger(mtimeSec);
  if (!hasNumbers || !types.includes(typeOf({ mode })) || [...xattrs.keys()].some((name) => name === "" || name.includes("\0")))
    throw new CfsError("CORRUPT", `its metadata ${metadataKey} describes no file`);
  return { mode, uid, gid, rdev, mtimeSec, mtimeNsec, linkId, xattrs };
}
