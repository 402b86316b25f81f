/**
 * Keys as paths below a bucket.
 *
 * Invariant: each part of a path is one ordinary name. It is never `.` or `..`, and never
 * a draft or one of the gateway's own names. A key is never normalised, so two keys never mean one
 * file: the empty part between two slashes is a directory with a name that no key can have.
 */
import { isUtf8 } from "node:buffer";
import { bucketFolder, isDraftName } from "@cfs/core";
import type { Name } from "@cfs/core";
import { nameBytesMax } from "@cfs/namespace";
import { keyBytesMax } from "../http/limits.ts";
import { S3Error } from "../http/s3-error.ts";

/** Names that begin with it belong to the gateway, in every directory. */
export const hiddenPrefix: typeof bucketFolder = bucketFolder;

/** The directory for the empty part of `a//b` or `/a`. */
export const emptyPartName = `${hiddenPrefix}-slash` as Name;

export interface KeyPath {
  readonly directories: readonly Name[];
  /** Null for a key that ends with a slash. It means the last of the directories. */
  readonly name: Name | null;
}

function problemOf(part: string): string | null {
  if (isDraftName(part)) return `its part "${part}" is the name of a draft of cfs`;
  if (part === "." || part === "..") return `it has the part "${part}"`;
  if (part.includes("\0")) return "it has a NUL character";
  return part.startsWith(hiddenPrefix) ? `a part of it begins with "${hiddenPrefix}"` : null;
}

export function nameOfPart(part: string): Name {
  return part === "" ? emptyPartName : (part as Name);
}

/** Null if no key leads to the file at this path below a bucket. */
export function keyOfPath(path: string): string | null {
  const key = path
    .split("/")
    .map((name, at, all) => (name === emptyPartName && at < all.length - 1 ? "" : name))
    .join("/");
  return possiblePath(key) === null ? null : key;
}

function parse(key: string): KeyPath | S3Error {
  const bytes = Buffer.from(key).toString("latin1");
  const directories = bytes.split("/") as Name[];
  if (bytes.length > keyBytesMax || directories.some((part) => part.length > nameBytesMax))
    return new S3Error("KeyTooLongError", `A key has at most ${keyBytesMax} bytes, and ${nameBytesMax} between two slashes.`);
  const isFolder = bytes.endsWith("/");
  if (isFolder) directories.pop();
  const problem =
    key === "" ? "it is empty" : key.isWellFormed() ? directories.map(problemOf).find((found) => found !== null) : "it is not Unicode";
  if (problem !== undefined)
    return new S3Error("InvalidArgument", `This key cannot be the path of a file: ${problem}. Choose another key.`);
  return { name: isFolder ? null : (directories.pop() as Name), directories: directories.map(nameOfPart) };
}

export function pathOfKey(key: string): KeyPath {
  const path = parse(key);
  if (path instanceof S3Error) throw path;
  return path;
}

/** Null for a key that no object can have. */
export function possiblePath(key: string): KeyPath | null {
  const path = parse(key);
  return path instanceof S3Error ? null : path;
}

/** Null for a name that is in no key. */
export function textOfName(name: Name): string | null {
  const bytes = Buffer.from(name, "latin1");
  return isUtf8(bytes) && !name.startsWith(hiddenPrefix) && !isDraftName(name) ? bytes.toString() : null;
}
