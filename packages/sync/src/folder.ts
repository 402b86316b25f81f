/**
 * The port through which a sync reads and changes one directory, on a file system or in a bucket.
 *
 * Names, paths and the values of attributes are byte strings: each character is one byte. The name
 * "." means the directory itself.
 */
import { constants } from "node:fs";
import type { CfsError } from "@cfs/core";

export interface Entry {
  readonly name: string;
  /** With the type, as in stat(2). */
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly mtimeSec: number;
  readonly mtimeNsec: number;
  /** Of a regular file; otherwise 0. */
  readonly sizeBytes: number;
  readonly rdev: number;
  /** Of a symbolic link. */
  readonly target: string;
  /** ACLs too. */
  readonly xattrs: ReadonlyMap<string, string>;
  /** The same for all names of one file. Empty if it has only one. */
  readonly linkId: string;
  /** Changes whenever the content does. */
  readonly version: string;
  /** An object of another program: it has no owner and no mode, so those here are defaults. */
  readonly isBare: boolean;
}

export const noXattrs: Entry["xattrs"] = new Map();

/** Pieces come in order, and what lies between them is zeros. */
export interface Piece {
  readonly offsetBytes: number;
  readonly bytes: Uint8Array;
}

/** Fails at its end at the latest, if the file is no longer the version of its entry. */
export type Content = (fromBytes: number) => AsyncIterable<Piece>;

export interface WholeFile {
  readonly entry: Entry;
  readonly bytes: Uint8Array;
}

export type Difference = "none" | "attributes" | "content";

export interface Folder extends AsyncDisposable {
  /** From the top, with a slash behind each name. */
  readonly path: string;
  names(): Promise<string[]>;
  /** Null for a name that is gone. */
  describe(names: readonly string[]): Promise<(Entry | CfsError | null)[]>;
  enter(name: string): Promise<Folder>;
  read(file: Entry, fromBytes: number): AsyncIterable<Piece>;
  /** Null for each file that is left to `read`. */
  readWhole?(files: readonly Entry[]): Promise<(Uint8Array | null)[]>;

  /** What `there` lacks to be the copy that this user can make of `from`. */
  difference(from: Entry, there: Entry): Difference;
  makeDirectory(from: Entry): Promise<void>;
  /** Anything but a directory. The name has its old file until the new one is complete. */
  put(from: Entry, content: Content, isReplacing: boolean): Promise<void>;
  /** Makes new files at once. False for each file that is left to `put`. */
  addWhole?(files: readonly WholeFile[]): Promise<boolean[]>;
  /** Without it, each name of a file gets a copy. */
  link?(path: string, from: Entry): Promise<void>;
  setAttributes(from: Entry, there: Entry): Promise<void>;
  remove(there: Entry): Promise<void>;
}

/** The source or the target. */
export interface Side extends Disposable {
  readonly location: string;
  /** What identifies its top, and then each directory above it. */
  ancestry(): Promise<string[]>;
  /** Null if the top does not exist. */
  open(): Promise<Folder | null>;
  create(from: Entry): Promise<Folder>;
  /** Resolves when all changes are durable. */
  flush(): Promise<void>;
}

export function typeOf({ mode }: Pick<Entry, "mode">): number {
  return mode & constants.S_IFMT;
}

export function isDirectory(entry: Pick<Entry, "mode">): boolean {
  return typeOf(entry) === constants.S_IFDIR;
}

export function isFile(entry: Pick<Entry, "mode">): boolean {
  return typeOf(entry) === constants.S_IFREG;
}

export function isSymlink(entry: Pick<Entry, "mode">): boolean {
  return typeOf(entry) === constants.S_IFLNK;
}

export function hasSameMtime(one: Entry, other: Entry): boolean {
  return one.mtimeSec === other.mtimeSec && one.mtimeNsec === other.mtimeNsec;
}

/** The quick check of rsync: size and mtime stand for the bytes of a file. */
export function looksSame(one: Entry, other: Entry): boolean {
  if (typeOf(one) !== typeOf(other) || one.target !== other.target || one.rdev !== other.rdev) return false;
  return !isFile(one) || (one.sizeBytes === other.sizeBytes && hasSameMtime(one, other));
}

export function textOf(byteString: string): string {
  return Buffer.from(byteString, "latin1").toString();
}

export function byteStringOf(text: string): string {
  return Buffer.from(text).toString("latin1");
}
