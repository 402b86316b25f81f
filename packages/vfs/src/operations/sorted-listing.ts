/**
 * Lists a directory in the order of paths: by bytes, with "/" behind a directory. The server sorts.
 * One request brings names, attributes and one extended attribute, and nothing of it is cached.
 *
 * Invariant: a page shows every change that any client had finished before the call.
 */
import { inParallel, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin, mayExecute, mayRead, sortKeyOf } from "@cfs/namespace";
import { attributesOf } from "../kernel/attributes.ts";
import type { FetchedSortedEntry, Remote, SortedQuery } from "../ports/remote.ts";
import type { Attributes, Caller, Vfs } from "../ports/vfs.ts";
import type { DirectoryListing } from "./directory-listing.ts";

export interface SortedEntry {
  readonly name: Name;
  /** The name, with "/" behind that of a directory. */
  readonly sortKey: string;
  /** They count no lookup. */
  readonly attributes: Attributes;
  readonly xattr: Uint8Array | null;
  /** A directory with an origin, or with an entry that is no directory. False says nothing. */
  readonly holdsFiles: boolean;
}

export interface SortedPage {
  /** May be fewer than were asked for, and even none, before the end. */
  readonly entries: readonly SortedEntry[];
  /** The `from` of the next page; null at the end. */
  readonly next: string | null;
}

export interface SortedListing {
  /** The caller needs the rights to read and to search the directory. */
  page(directory: InodeNumber, query: SortedQuery, caller: Caller): Promise<SortedPage>;
}

type Reader = Pick<Vfs, "access" | "lookup" | "forget" | "getXattr">;

const lookupsAtOnce = 64;

/** For an entry that another client may be changing. Null if it is gone. */
async function lookUp(vfs: Reader, parent: InodeNumber, name: Name, xattrName: string, caller: Caller): Promise<SortedEntry | null> {
  for (let staleIno = 0; ;) {
    const attributes = (await unless(["NOT_FOUND", "STALE_HANDLE"], () => vfs.lookup(parent, name, caller)))?.attributes;
    if (attributes === undefined) return null;
    try {
      const found = await unless(["STALE_HANDLE"], async () => {
        const xattr = await unless(["NO_DATA"], () => vfs.getXattr(attributes.ino, xattrName));
        return { name, sortKey: sortKeyOf(name, attributes.kind), attributes, xattr, holdsFiles: false };
      });
      // If the file was replaced just now, its name was there all the time.
      if (found !== null || attributes.ino === staleIno) return found;
      staleIno = attributes.ino;
    } finally {
      vfs.forget(attributes.ino, 1);
    }
  }
}

export function sortedListing(vfs: Reader, remote: Pick<Remote, "fetchSorted">, listing: Pick<DirectoryListing, "prepare">): SortedListing {
  return {
    async page(directory, query, caller) {
      await vfs.access(directory, mayRead | mayExecute, caller);
      await listing.prepare(directory);
      // No name has a NUL, so the next byte begins the same page.
      const from = query.from.includes("\0") ? `${query.from.slice(0, query.from.indexOf("\0"))}\x01` : query.from;
      const { entries, isEnd } = await remote.fetchSorted(directory, { ...query, from });
      const late = new Map<FetchedSortedEntry, SortedEntry>();
      const unsettled = entries.filter(({ inode }) => inode === null);
      await inParallel(unsettled, Math.min(unsettled.length, lookupsAtOnce), async (entry) => {
        const found = await lookUp(vfs, directory, entry.name, query.xattrName, caller);
        if (found?.sortKey === sortKeyOf(entry.name, entry.kind)) late.set(entry, found);
      });
      const last = entries.at(-1);
      return {
        entries: entries.flatMap((entry) => {
          const { name, kind, inode, xattr } = entry;
          if (inode === null) return late.get(entry) ?? [];
          const holdsFiles = kind === "directory" && (inode.entryCount > inode.nlink - 2 || hasOrigin(inode));
          return { name, sortKey: sortKeyOf(name, kind), attributes: attributesOf(inode), xattr, holdsFiles };
        }),
        next: isEnd || last === undefined ? null : `${sortKeyOf(last.name, last.kind)}\x01`,
      };
    },
  };
}
