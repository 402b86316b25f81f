/**
 * The records of snapshots, fetched from the servers and kept within fixed bounds.
 *
 * Invariant: a call is answered from memory only if it finds its snapshot held (held-views.ts).
 */
import { RecentMap } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { firstNameCookie } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { quickError } from "../ports/quick-error.ts";
import type { ListedEntry } from "../ports/remote.ts";
import type { Awaitable } from "../ports/vfs.ts";
import { DirectoryLoads, pageEntries } from "./directory-loads.ts";
import type { HeldViews } from "./held-views.ts";
import { KeptDirectories } from "./kept-directories.ts";
import type { Page } from "./packed-page.ts";

interface Known {
  readonly cut: number;
  readonly inode: Inode;
  /** In which it was found, or 0. */
  readonly directory: InodeNumber | 0;
}

const budgetBytesDefault = 16 << 20;

export class SnapshotRecords {
  readonly #views: HeldViews;
  readonly #kept: KeptDirectories;
  readonly #loads: DirectoryLoads;
  /** The files in use: the calls from a lookup to the last read decode an inode once. */
  readonly #inUse = new RecentMap<InodeNumber, Known>(256);
  /** Those that came without a page that is kept. They have no inline data. */
  readonly #singles = new RecentMap<string, Known>(16_384);
  readonly #xattrs = new RecentMap<string, Uint8Array>(256);
  /** The page at which the listing of each directory stands. */
  readonly #pages = new RecentMap<string, Page>(16);

  constructor(views: HeldViews, clock: Clock, extraBytes: number) {
    this.#views = views;
    this.#kept = new KeptDirectories(clock, budgetBytesDefault + extraBytes);
    this.#loads = new DirectoryLoads(views, this.#kept);
  }

  #isHeld(cut: number, ino: InodeNumber): boolean {
    return this.#views.leftMs(cut, ino) > 0;
  }

  #known(cut: number, ino: InodeNumber): Known | undefined {
    const used = this.#inUse.get(ino);
    if (used?.cut === cut) return used;
    const kept = this.#kept.numbered(cut, ino);
    return kept?.inode ? this.#inUse.set(ino, { cut, inode: kept.inode, directory: kept.directory }) : this.#singles.get(`${cut}/${ino}`);
  }

  directoryOf(cut: number, ino: InodeNumber): InodeNumber | 0 {
    return (this.#known(cut, ino) ?? this.#kept.numbered(cut, ino))?.directory ?? 0;
  }

  /** Undefined if a server would have to be asked. */
  peekInode(cut: number, ino: InodeNumber): Inode | undefined {
    return this.#isHeld(cut, ino) ? this.#known(cut, ino)?.inode : undefined;
  }

  inode(cut: number, ino: InodeNumber, directory?: InodeNumber): Awaitable<Inode> {
    return this.peekInode(cut, ino) ?? this.#fetchInode(cut, ino, false, directory);
  }

  async #fetchInode(cut: number, ino: InodeNumber, withInline: boolean, directory?: InodeNumber): Promise<Inode> {
    const inode = await this.#views.hold(cut, (view, lease) => view.fetchInode(ino, withInline, lease));
    if (inode === null) throw quickError("STALE_HANDLE", `the snapshot has no inode ${ino}`);
    this.#kept.complete(cut, inode);
    if (!withInline) this.#keepSingle(cut, inode, directory ?? this.directoryOf(cut, ino));
    return inode;
  }

  #keepSingle(cut: number, inode: Inode, directory: InodeNumber | 0): void {
    this.#singles.set(`${cut}/${inode.ino}`, { cut, inode, directory });
  }

  /** Null if there is no such name, and undefined if a server would have to be asked. */
  #peekEntry(cut: number, parent: InodeNumber, name: Name): ListedEntry | null | undefined {
    return this.#isHeld(cut, parent) ? this.#kept.named(cut, parent, name) : undefined;
  }

  child(cut: number, parent: InodeNumber, name: Name): Awaitable<Inode> {
    const entry = this.#peekEntry(cut, parent, name);
    if (entry === undefined) return this.#fetchEntry(cut, parent, name).then((found) => this.#inodeOf(cut, parent, name, found));
    return this.#inodeOf(cut, parent, name, entry);
  }

  #inodeOf(cut: number, directory: InodeNumber, name: Name, entry: ListedEntry | null): Awaitable<Inode> {
    if (entry === null) throw quickError("NOT_FOUND", `${name} in directory ${directory} of a snapshot`);
    const { ino, inode } = entry;
    return inode === null ? this.inode(cut, ino, directory) : this.#inUse.set(ino, { cut, inode, directory }).inode;
  }

  async #fetchEntry(cut: number, parent: InodeNumber, name: Name): Promise<ListedEntry | null> {
    await this.#loads.noteMiss(cut, await this.inode(cut, parent), false);
    const kept = this.#peekEntry(cut, parent, name);
    if (kept !== undefined) return kept;
    const found = await this.#views.hold(cut, (view, lease) => view.fetchDirent(parent, name, false, lease));
    if (found?.inode) this.#keepSingle(cut, found.inode, parent);
    return found && { ...found.dirent, inode: found.inode };
  }

  /** For an inode with inline data that the same call has got from here. */
  inline(cut: number, { ino, inline }: Inode): Awaitable<Uint8Array> {
    return inline ?? this.#kept.numbered(cut, ino)?.inode?.inline ?? this.#fetchInline(cut, ino);
  }

  async #fetchInline(cut: number, ino: InodeNumber): Promise<Uint8Array> {
    const directory = this.directoryOf(cut, ino);
    if (directory !== 0) await this.#loads.noteMiss(cut, await this.inode(cut, directory), true);
    const inline = this.#kept.numbered(cut, ino)?.inode?.inline ?? (await this.#fetchInode(cut, ino, true)).inline;
    if (inline === null) throw quickError("IO", `the server has not sent the content of inode ${ino} of a snapshot`);
    return inline;
  }

  async xattr(cut: number, { ino, xattrNames }: Inode, name: string): Promise<Uint8Array | null> {
    if (!xattrNames.includes(name)) return null;
    const key = `${cut}/${ino}/${name}`;
    const kept = this.#isHeld(cut, ino) ? this.#xattrs.get(key) : undefined;
    const value = kept ?? (await this.#views.ask(cut, (view) => view.fetchXattr(ino, name)));
    return value && this.#xattrs.set(key, value);
  }

  /** A page that has the first entry behind the cookie, if there is one. */
  async page(cut: number, directory: InodeNumber, cookie: number): Promise<Page> {
    const key = `${cut}/${directory}`;
    const isHeld = this.#isHeld(cut, directory);
    const last = isHeld ? this.#pages.get(key) : undefined;
    if (last !== undefined && last.after <= cookie && (last.isEnd || cookie < (last.entries.at(-1)?.cookie ?? 0))) return last;
    const kept = isHeld ? this.#kept.pageWith(cut, directory, cookie + 1) : undefined;
    return this.#pages.set(key, kept?.unpack() ?? (await this.#fetchPage(cut, directory, cookie < firstNameCookie ? 0 : cookie)));
  }

  async #fetchPage(cut: number, directory: InodeNumber, after: number): Promise<Page> {
    const { entries, isEnd } = await this.#views.hold(cut, (view, lease) =>
      view.fetchDirectory(directory, after, pageEntries, false, lease),
    );
    const page = { after, entries, isEnd };
    this.#kept.add(cut, directory, page);
    if (this.#kept.through(cut, directory) <= after)
      for (const { inode } of entries) if (inode !== null) this.#keepSingle(cut, inode, directory);
    return page;
  }

  /** The inodes that come with the pages of the directory. */
  async *inodesIn(cut: number, directory: InodeNumber): AsyncIterable<readonly Inode[]> {
    await this.#loads.load(cut, await this.inode(cut, directory), false);
    for (let after = 0; after < Infinity;) {
      const { entries, isEnd } = await this.page(cut, directory, after);
      yield entries.flatMap(({ cookie, inode }) => (cookie > after && inode !== null ? inode : []));
      after = isEnd ? Infinity : (entries.at(-1)?.cookie ?? Infinity);
    }
  }
}
