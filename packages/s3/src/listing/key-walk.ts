/**
 * The keys below a directory in the order of S3, with a prefix and a delimiter. Directories come
 * sorted from the server, with "/" behind subdirectories, so a walk in depth gives sorted keys.
 *
 * All strings here have one character for each byte of UTF-8, so `<` is the order of S3.
 * Invariant: a key that exists during the whole walk comes exactly once. The walk holds one page
 * for each level, and a few short ones that it reads ahead. It never follows a symbolic link.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { nameBytesMax } from "@cfs/namespace";
import type { Attributes, SortedEntry, SortedPage } from "@cfs/vfs";
import { keyBytesMax } from "../http/limits.ts";
import { S3Error } from "../http/s3-error.ts";
import { emptyPartName, nameOfPart, textOfName } from "../store/key-paths.ts";
import type { Bucket } from "../store/store.ts";
import { recordName } from "../store/stored-object.ts";
import { findEntry, hasCode, isGone } from "../store/walk.ts";
import { storedBytes } from "../store/xattrs.ts";

export interface WalkQuery {
  readonly prefix: string;
  /** Empty for none. */
  readonly delimiter: string;
  /** Only later keys and common prefixes come. Empty for the start. */
  readonly after: string;
  /** How many the caller will take. The walk goes on after that. */
  readonly countHint?: number;
}

export type Walked =
  /** A file, or a directory with a record. `xattr` is for `objectOf`. */
  | { readonly kind: "object"; readonly key: string; readonly attributes: Attributes; readonly xattr: Uint8Array | null }
  | { readonly kind: "prefix"; readonly key: string };

type Reader = Pick<Bucket, "vfs" | "caller">;

interface Level {
  readonly ino: InodeNumber;
  /** Empty, or with a slash at its end. */
  readonly path: string;
  entries: readonly SortedEntry[];
  index: number;
  /** Where the next page begins; null after the last one. */
  next: string | null;
  pageCount: number;
  /** The first pages of subdirectories. */
  readonly ahead: Map<InodeNumber, Promise<SortedPage>>;
  aheadIndex: number;
}

const pageEntriesMax = 1024;
/** For a directory of which the walk probably needs little. */
const shortPageEntries = 64;
const aheadMax = 16;
/** UTF-8 never has this byte, so it sorts behind all keys that begin alike. */
const lastByte = "\xff";
const emptyPartKey = `${emptyPartName}/`;

export function bytesOfText(text: string): string {
  return Buffer.from(text).toString("latin1");
}

function isAscii(bytes: string): boolean {
  return !/[\x80-\xff]/.test(bytes);
}

export function textOfBytes(bytes: string): string {
  return isAscii(bytes) ? bytes : Buffer.from(bytes, "latin1").toString();
}

/** The common prefix that stands for the key, or null. */
export function rollUp(key: string, prefix: string, delimiter: string): string | null {
  const at = delimiter !== "" && key.startsWith(prefix) ? key.indexOf(delimiter, prefix.length) : -1;
  return at < 0 ? null : key.slice(0, at + delimiter.length);
}

/** Only the directory of an empty part has the empty name here. */
function isInKeys(name: string): boolean {
  return ![".", ".."].includes(name) && name.length <= nameBytesMax && !name.includes("\0") && textOfName(name as Name) !== null;
}

function levelOf(ino: InodeNumber, path: string): Level {
  return { ino, path, entries: [], index: 0, next: "", pageCount: 0, ahead: new Map(), aheadIndex: 0 };
}

class KeyWalk {
  readonly #reader: Reader;
  readonly #query: WalkQuery;
  readonly #levels: Level[] = [];
  /** Nothing before this key comes any more. */
  #from: string;
  /** The last common prefix that came. Null if there was none. */
  #given: string | null;
  #wantedCount: number;

  constructor(reader: Reader, query: WalkQuery) {
    const { prefix, delimiter, after } = query;
    this.#reader = reader;
    this.#query = query;
    this.#given = rollUp(after, prefix, delimiter);
    const from = this.#given === null ? `${after}\0` : this.#given + lastByte;
    this.#from = from > prefix ? from : prefix;
    this.#wantedCount = query.countHint ?? Infinity;
  }

  async *all(top: InodeNumber): AsyncGenerator<Walked> {
    try {
      const marker = await this.#begin(top);
      if (marker !== null) yield marker;
      for (let level = this.#levels.at(-1); level !== undefined; level = this.#levels.at(-1)) {
        const entry = this.#isGiven(level.path) ? undefined : level.entries[level.index++];
        if (entry !== undefined && !this.#mayMatch(level.path + entry.sortKey)) return;
        const found = entry === undefined ? await this.#turnPage(level) : this.#visit(level.path, entry);
        if (found === null) continue;
        if (found.kind === "prefix") [this.#given, this.#from] = [found.key, found.key + lastByte];
        if (--this.#wantedCount <= 0) this.#wantedCount = Infinity;
        yield found;
      }
    } finally {
      await Promise.allSettled(this.#levels.flatMap(({ ahead }) => [...ahead.values()]));
    }
  }

  /** The directories of the prefix are looked up, so the caller need not be able to list them. */
  async #begin(top: InodeNumber): Promise<Walked | null> {
    const { vfs, caller } = this.#reader;
    const { prefix } = this.#query;
    const path = prefix.slice(0, prefix.lastIndexOf("/") + 1);
    if (prefix.length > keyBytesMax) return null;
    let [ino, attributes] = [top, null as Attributes | null];
    for (const name of path.split("/").slice(0, -1)) {
      attributes = isInKeys(name) ? await findEntry(vfs, ino, nameOfPart(name), caller) : null;
      if (attributes?.kind !== "directory") return null;
      ({ ino } = attributes);
    }
    this.#levels.push(levelOf(ino, path));
    if (attributes === null || path < this.#from) return null;
    const xattr = await storedBytes(vfs, attributes.ino, "object").catch((reason: unknown) => {
      if (isGone(reason)) return null;
      throw reason;
    });
    return xattr && { kind: "object", key: path, attributes, xattr };
  }

  #mayMatch(key: string): boolean {
    return key.startsWith(this.#query.prefix) || key < this.#query.prefix;
  }

  #isGiven(key: string): boolean {
    return this.#given !== null && key.startsWith(this.#given);
  }

  #rollUp(key: string): string | null {
    return rollUp(key, this.#query.prefix, this.#query.delimiter);
  }

  #mustEnter(key: string, { name, attributes, xattr, holdsFiles }: SortedEntry): boolean {
    if (attributes.kind !== "directory" || key.length >= keyBytesMax || !isInKeys(name) || this.#isGiven(key)) return false;
    if (!key.startsWith(this.#query.prefix) || (key < this.#from && !this.#from.startsWith(key))) return false;
    // An empty directory is no common prefix, so the walk looks for a first key.
    return this.#rollUp(key) === null || (xattr === null && !holdsFiles);
  }

  #visit(path: string, entry: SortedEntry): Walked | null {
    const { attributes, xattr } = entry;
    const key = path + entry.sortKey;
    const mustEnter = this.#mustEnter(key, entry);
    if (mustEnter) this.#levels.push(levelOf(attributes.ino, key));
    if (key < this.#from || key.length > keyBytesMax || !isInKeys(entry.name)) return null;
    const isObject = attributes.kind === "file" || (attributes.kind === "directory" && xattr !== null);
    const common = this.#rollUp(key);
    if (common === null) return isObject ? { kind: "object", key, attributes, xattr } : null;
    return isObject || entry.holdsFiles ? { kind: "prefix", key: common } : null;
  }

  /** Reads the next page, or leaves the level. */
  async #turnPage(level: Level): Promise<Walked | null> {
    if (level.next === null || this.#isGiven(level.path)) {
      await Promise.allSettled(level.ahead.values());
      this.#levels.pop();
      const parent = this.#levels.at(-1);
      // Small directories cost a round trip each, and they come in company.
      if (parent !== undefined && level.pageCount === 1) this.#readAhead(parent);
      return null;
    }
    const ahead = this.#levels.at(-2)?.ahead;
    const coming = ahead?.get(level.ino) ?? this.#fetch(level.ino, this.#startIn(level), this.#limitIn(level));
    ahead?.delete(level.ino);
    [level.entries, level.index, level.aheadIndex, level.next] = [[], 0, 0, null];
    level.pageCount++;
    try {
      ({ entries: level.entries, next: level.next } = await coming);
    } catch (reason) {
      if (isGone(reason)) return null;
      if (!hasCode(reason, "ACCESS_DENIED")) throw reason;
      const common = this.#rollUp(level.path);
      if (common !== null) return { kind: "prefix", key: common };
      // A program that synchronises would take keys that are left out for deleted ones.
      const what = level.path === "" ? "the bucket" : `the directory "${textOfBytes(level.path)}". Give a prefix that leaves it out`;
      throw new S3Error("AccessDenied", `The user of this key may not list ${what}.`, { cause: reason });
    }
    return null;
  }

  /** A subdirectory that holds `#from` sorts before it. */
  #startIn({ path, next }: Level): string {
    const rest = this.#from.startsWith(path) ? this.#from.slice(path.length) : "";
    const from = rest.slice(0, rest.indexOf("/") + 1 || undefined);
    return next !== null && next > from ? next : from;
  }

  #limitIn({ path, pageCount }: Level): number {
    const isShort = pageCount === 0 && (path.length < this.#query.prefix.length || this.#rollUp(path) !== null);
    // The entry at the start may be the last key of the page before.
    return Math.min(isShort ? shortPageEntries : pageEntriesMax, Math.max(this.#wantedCount + 1, pageCount * shortPageEntries));
  }

  #readAhead(level: Level): void {
    level.aheadIndex = Math.max(level.aheadIndex, level.index);
    while (level.ahead.size < aheadMax && level.aheadIndex < Math.min(level.entries.length, level.index + this.#wantedCount)) {
      const entry = level.entries[level.aheadIndex++] as SortedEntry;
      if (!this.#mustEnter(level.path + entry.sortKey, entry)) continue;
      const page = this.#fetch(entry.attributes.ino, "", shortPageEntries);
      // Its failure is reported when its turn comes.
      page.catch(() => undefined);
      level.ahead.set(entry.attributes.ino, page);
    }
  }

  /** The directory of an empty part sorts as a bare slash, which is later than its name. */
  async #fetch(ino: InodeNumber, from: string, limit: number): Promise<SortedPage> {
    const { vfs, caller } = this.#reader;
    const page = await vfs.sorted.page(ino, { from, limit, xattrName: recordName }, caller);
    if (from > "/" || (page.next !== null && page.next <= "/")) return page;
    const near = from > emptyPartKey ? await vfs.sorted.page(ino, { from: emptyPartKey, limit: 1, xattrName: recordName }, caller) : page;
    const found = near.entries.find(({ sortKey }) => sortKey === emptyPartKey);
    if (found === undefined) return page;
    const entries = [...page.entries, { ...found, name: "" as Name, sortKey: "/" }];
    return { ...page, entries: entries.toSorted((one, other) => (one.sortKey < other.sortKey ? -1 : 1)) };
  }
}

/** It has the permissions of the caller, and fails at a directory that the caller may not list. */
export function walkKeys(reader: Reader, top: InodeNumber, query: WalkQuery): AsyncGenerator<Walked> {
  return new KeyWalk(reader, query).all(top);
}
