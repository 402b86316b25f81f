/**
 * Listing directories: from memory when a directory is completely known, else from pages of the server corrected by what is known here.
 *
 * Inside, a place in the listing is "." 1, ".." 2, or a name's hash + 3 (namespace/src/cookie.ts): stable over restarts and over other changes.
 * Programs get cookies made of these places (listing-cookies.ts).
 * Invariant: an open directory holds at most two pages (the one being read and the next, which is fetched ahead), so memory stays
 * flat however large the directory is. A page is used only while the state still accepts what was asked when it was.
 * A page leaves out the group of names that it may hold only a part of, because the cookie of a name depends on the next one.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import { hasOrigin } from "@cfs/namespace";
import type { CachedName } from "../cache/directory-names.ts";
import type { FetchedPage, Fetcher } from "../cache/fetcher.ts";
import { cookieOf, endBefore, placeAfter } from "../cache/listing-cookies.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { Entries } from "../kernel/entries.ts";
import type { References } from "../kernel/references.ts";
import { quickError } from "../ports/quick-error.ts";
import type { ListedEntry } from "../ports/remote.ts";
import type { Awaitable, Caller, DirectoryEntry } from "../ports/vfs.ts";
import type { FileContent } from "./file-content.ts";

interface HeldPage {
  /** The page holds every entry whose cookie is above this … */
  readonly after: number;
  /** … and at most this. */
  readonly upTo: number;
  readonly page: FetchedPage;
}

export interface DirectoryHandle {
  readonly handle: number;
  readonly ino: InodeNumber;
  readonly caller: Caller;
  errorsSeen: number;
  held: HeldPage | null;
  ahead: { readonly after: number; readonly page: Promise<HeldPage> } | null;
}

export interface DirectoryListingParts {
  readonly state: PartialState;
  readonly fetcher: Fetcher;
  readonly attempts: Attempts;
  readonly references: References;
  readonly content: FileContent;
  readonly entries: Entries;
}

export interface LeasedEntry {
  readonly name: string;
  /** Borrowed. Null if this mount has no lease on it. */
  readonly inode: Inode | null;
}

type Take = (entry: DirectoryEntry) => boolean;

interface Listing {
  readonly directory: DirectoryHandle;
  readonly withAttributes: boolean;
  readonly take: Take;
  /** The place up to which names have been given. */
  cookie: number;
}

const pageEntries = 1000;

export class DirectoryListing {
  readonly #state: PartialState;
  readonly #fetcher: Fetcher;
  readonly #attempts: Attempts;
  readonly #references: References;
  readonly #content: FileContent;
  readonly #entries: Entries;

  constructor(parts: DirectoryListingParts) {
    this.#state = parts.state;
    this.#fetcher = parts.fetcher;
    this.#attempts = parts.attempts;
    this.#references = parts.references;
    this.#content = parts.content;
    this.#entries = parts.entries;
  }

  read(directory: DirectoryHandle, cookie: number, withAttributes: boolean, take: Take): Awaitable<void> {
    const listing: Listing = { directory, withAttributes, take, cookie: placeAfter(cookie) };
    // After rewinddir(3) the listing must show the names that are newer than its pages.
    if (cookie === 0) {
      directory.held = null;
      directory.ahead = null;
    }
    return this.#list(listing);
  }

  /**
   * "." and all entries at one moment, without a reference or a new access time. Null if they are
   * more than `countMax`, or do not stay in the cache.
   */
  async whole(ino: InodeNumber, countMax: number): Promise<LeasedEntry[] | null> {
    const directory = await this.#attempts.run(() => this.#state.inode(ino));
    if (directory === null || directory.entryCount > countMax || hasOrigin(directory)) return null;
    const known = await this.#attempts.run(() => this.#cachedEntries(ino));
    if (known?.every(({ inode }) => inode !== null) === true) return known;
    for (let after = 0; after < Number.MAX_SAFE_INTEGER;) {
      const { page, upTo } = await this.#fetch(ino, after);
      if (!this.#fetcher.learnPage(ino, page)) return null;
      after = upTo;
    }
    return this.#attempts.run(() => this.#cachedEntries(ino));
  }

  /** For a listing without a handle. */
  prepare(ino: InodeNumber): Awaitable<void> {
    return this.#attempts.run(() => {
      const inode = this.#state.rights(ino);
      if (inode !== null) this.#entries.origins.beforeOpen(inode);
    });
  }

  /** Null unless this mount has a lease on it already. */
  leasedChild(parent: InodeNumber, name: Name): Awaitable<Inode | null> {
    return this.#attempts.run(() => {
      const dirent = this.#state.dirent(parent, name);
      return dirent && this.#state.leasedInode(dirent.ino);
    });
  }

  #cachedEntries(directory: InodeNumber): LeasedEntry[] | null {
    const entries: LeasedEntry[] = [{ name: ".", inode: this.#state.inode(directory) }];
    const names = this.#state.directory(directory);
    if (names?.isComplete !== true) return null;
    for (const { name, ino } of names.listFrom(0).entries) if (ino !== 0) entries.push({ name, inode: this.#state.leasedInode(ino) });
    return entries;
  }

  #list(listing: Listing): Awaitable<void> {
    const begun = this.#attempts.run(() => this.#begin(listing));
    return begun instanceof Promise ? begun.then((goesOn) => this.#goOn(listing, goesOn)) : this.#goOn(listing, begun);
  }

  #goOn(listing: Listing, goesOn: boolean): Awaitable<void> {
    if (!goesOn) return undefined;
    return this.#fromMemory(listing) ? undefined : this.#fromPages(listing);
  }

  /** "." and "..", and the access time. False when there is no more to list. */
  #begin(listing: Listing): boolean {
    const { ino } = listing.directory;
    const inode = this.#state.inode(ino);
    if (inode === null) throw quickError("STALE_HANDLE", `directory ${ino} is gone`);
    if (listing.cookie === 0) {
      this.#entries.origins.beforeOpen(inode);
      this.#content.atimes.touch(inode);
      this.#state.settle();
    }
    // A directory that was removed while open lists as empty.
    if (inode.nlink === 0) return false;
    return this.#giveSpecial(listing, 1, ".", ino) && this.#giveSpecial(listing, 2, "..", inode.parent === 0 ? ino : inode.parent);
  }

  #giveSpecial(listing: Listing, cookie: number, name: string, ino: InodeNumber): boolean {
    if (listing.cookie >= cookie) return true;
    if (!listing.take({ name: name as DirectoryEntry["name"], ino, kind: "directory", cookie, entry: null })) return false;
    listing.cookie = cookie;
    return true;
  }

  /** True when the listing is done; false when it must go on from pages, because something is not in memory. */
  #fromMemory(listing: Listing): boolean {
    const names = this.#state.directory(listing.directory.ino);
    if (names?.isComplete !== true) return false;
    const { entries, begin } = names.listFrom(listing.cookie);
    for (let at = begin; at < entries.length; at++) {
      const entry = entries[at] as CachedName;
      if (entry.ino === 0) continue;
      const inode = listing.withAttributes ? this.#state.peekInode(entry.ino)?.inode : null;
      if (inode === undefined) return false;
      if (!this.#give(listing, entry as CachedName & { ino: InodeNumber }, inode, entries[at + 1]?.cookie ?? null)) return true;
    }
    return true;
  }

  async #fromPages(listing: Listing): Promise<void> {
    for (;;) {
      const held = await this.#page(listing.directory, listing.cookie);
      if (held === null) continue;
      if (!this.#givePage(listing, held)) return;
      if (held.page.isEnd) return;
      listing.cookie = held.upTo;
    }
  }

  /** False when the listener has had enough. */
  #givePage(listing: Listing, { page, upTo }: HeldPage): boolean {
    const { entries } = page;
    const names = this.#state.directory(listing.directory.ino);
    for (let at = 0; at < entries.length; at++) {
      const entry = entries[at] as ListedEntry;
      if (entry.cookie <= listing.cookie) continue;
      if (entry.cookie > upTo) break;
      const known = names?.get(entry.name);
      if (known?.ino === 0 || (known === undefined && names?.isComplete === true)) continue;
      const ino = known?.ino ?? entry.ino;
      const cached = this.#state.peekInode(ino);
      const isTrue = cached === undefined && ino === entry.ino && this.#fetcher.mayTake(page.question, ino);
      const inode = isTrue ? entry.inode : (cached?.inode ?? null);
      // A name that came here after the page was read leads to an inode that the page does not have: it is listed without attributes.
      // Behind a page that is one group alone there may be more of it.
      const next = entries[at + 1]?.cookie ?? (page.isEnd ? null : entry.cookie + 1);
      if (!this.#give(listing, { name: entry.name, cookie: entry.cookie, ino, kind: known?.kind ?? entry.kind }, inode, next)) return false;
    }
    return true;
  }

  #give(
    listing: Listing,
    entry: Pick<DirectoryEntry, "name" | "cookie" | "ino" | "kind">,
    inode: Inode | null,
    next: number | null,
  ): boolean {
    const { name, ino, kind } = entry;
    const cookie = cookieOf(entry.cookie, next);
    const withEntry = listing.withAttributes && inode !== null && !this.#state.isShared(ino);
    if (!listing.take({ name, ino, kind, cookie, entry: withEntry ? this.#entries.of(inode) : null })) return false;
    if (withEntry) this.#references.addLookup(ino);
    listing.cookie = entry.cookie;
    return true;
  }

  /** The page that begins at or covers `cookie`; null: ask again. */
  async #page(directory: DirectoryHandle, cookie: number): Promise<HeldPage | null> {
    const { held } = directory;
    if (held !== null && this.#covers(directory.ino, held, cookie)) return held;
    directory.held = null;
    const ahead = directory.ahead;
    directory.ahead = null;
    const page = await (ahead?.after === cookie ? ahead.page : this.#fetch(directory.ino, cookie));
    if (!this.#fetcher.mayTake(page.page.question, directory.ino)) return null;
    // Whoever lists a directory will use what is in it; the budgets of the cache decide how much of that stays.
    this.#fetcher.learnPage(directory.ino, page.page);
    directory.held = page;
    if (!page.page.isEnd) {
      const next = this.#fetch(directory.ino, page.upTo);
      // Whoever needs the page will meet the error; nobody may.
      next.catch(() => {});
      directory.ahead = { after: page.upTo, page: next };
    }
    return page;
  }

  #covers(ino: InodeNumber, held: HeldPage, cookie: number): boolean {
    return cookie >= held.after && cookie < held.upTo && this.#fetcher.mayTake(held.page.question, ino);
  }

  async #fetch(ino: InodeNumber, after: number): Promise<HeldPage> {
    const page = await this.#fetcher.page(ino, after, pageEntries, false);
    if (page.isEnd) return { after, upTo: Number.MAX_SAFE_INTEGER, page };
    const last = page.entries.at(-1)?.cookie ?? after;
    const upTo = endBefore(last);
    return { after, upTo: upTo > after ? upTo : last, page };
  }
}
