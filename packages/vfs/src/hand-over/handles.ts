/**
 * Open files and directories of this mount, by handle.
 *
 * Invariant: a handle number is never used again, so a late call on a closed handle is BAD_HANDLE and never another file.
 */
import type { InodeNumber } from "@cfs/core";
import { quickError } from "../ports/quick-error.ts";
import type { Caller, ChangeGuard } from "../ports/vfs.ts";
import type { Shelf, ShelfRecord } from "./shelves.ts";

export const openWriteOnly = 0o1;
export const openReadWrite = 0o2;
export const openAccessMask = 0o3;
/** The kernel opens what it executes with this flag (__FMODE_EXEC). */
export const openExecute = 0o40;
export const openExclusive = 0o200;
export const openTruncate = 0o1000;
export const openAppend = 0o2000;
export const openNoAtime = 0o1000000;

export interface FileHandle {
  readonly handle: number;
  readonly ino: InodeNumber;
  readonly flags: number;
  /** Who opened it: ownership rules of later changes of content are judged by it. */
  readonly caller: Caller;
  /** Opened for writing while the file was append-only (seals.ts). */
  readonly mustSeeWrites: boolean;
  /** Errors of the inode up to here are not this handle's to report (latched-errors.ts). */
  errorsSeen: number;
  guard?: ChangeGuard;
  /** It bypasses the page cache. A new worker does not know that. */
  isDirect?: boolean;
  /** It has read for a cache. */
  hasCached?: true;
  hasRead?: true;
  hasWritten?: true;
}

export function canRead(file: FileHandle): boolean {
  return (file.flags & openAccessMask) !== openWriteOnly;
}

export function canWrite(file: FileHandle): boolean {
  const access = file.flags & openAccessMask;
  return access === openWriteOnly || access === openReadWrite;
}

export function isAppending(file: FileHandle): boolean {
  return canWrite(file) && (file.flags & openAppend) !== 0;
}

/** A map through which a program writes needs a handle that can read and write. */
export function isMappable(file: FileHandle): boolean {
  return (file.flags & openAccessMask) === openReadWrite;
}

/** Where handles outlive the process. */
export interface HandleShelf<T> {
  readonly shelf: Shelf;
  readonly encode: (opened: T) => readonly number[];
  readonly decode: (record: ShelfRecord) => T;
}

export class HandleTable<T extends { readonly handle: number }> {
  readonly #open: Map<number, T> = new Map();
  readonly #nextHandle: () => number;
  readonly #kept: HandleShelf<T> | undefined;

  /** `nextHandle` is shared by all tables of a mount. */
  constructor(nextHandle: () => number, kept?: HandleShelf<T>) {
    this.#nextHandle = nextHandle;
    this.#kept = kept;
    if (kept !== undefined) for (const record of kept.shelf.all()) this.#open.set(record.key, kept.decode(record));
  }

  get size(): number {
    return this.#open.size;
  }

  open(make: (handle: number) => T): T {
    const opened = make(this.#nextHandle());
    this.#open.set(opened.handle, opened);
    this.#kept?.shelf.put(opened.handle, this.#kept.encode(opened));
    return opened;
  }

  has(handle: number): boolean {
    return this.#open.has(handle);
  }

  get(handle: number): T {
    const opened = this.#open.get(handle);
    if (opened === undefined) throw quickError("BAD_HANDLE", `handle ${handle} is not open`);
    return opened;
  }

  /** Null when it was not open. */
  close(handle: number): T | null {
    const opened = this.#open.get(handle) ?? null;
    this.#open.delete(handle);
    this.#kept?.shelf.delete(handle);
    return opened;
  }

  all(): IterableIterator<T> {
    return this.#open.values();
  }
}
