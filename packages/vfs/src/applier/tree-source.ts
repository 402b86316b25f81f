/** What the applier reads: a tree that it never changes, such as a snapshot or a live directory. */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { accessAclName, hasOrigin, mayAccess, mayExecute, mayRead } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Awaitable, Caller, ReadResult } from "../ports/vfs.ts";

export interface TreeEntry {
  readonly name: Name;
  readonly cookie: number;
  readonly inode: Inode;
}

export interface TreePage {
  /** In the order of their cookies. Entries of one cookie are never split. */
  readonly entries: readonly TreeEntry[];
  /** The cookie behind which the next page begins. Null at the end. */
  readonly next: number | null;
}

export interface TreeSource {
  /** Names the source, so that an unfinished copy goes on only from the same one. */
  readonly id: string;
  /** It is the tree that the target lies in, so it can contain the target. */
  readonly isLive: boolean;
  inode(ino: InodeNumber): Awaitable<Inode | null>;
  child(parent: InodeNumber, name: Name): Awaitable<Inode | null>;
  /** `isForCopy`: `copy` will be called for its files. */
  page(directory: InodeNumber, cookie: number, isForCopy: boolean): Promise<TreePage>;
  xattr(ino: InodeNumber, name: string): Awaitable<Uint8Array | null>;
  /** As lseek(2) with SEEK_DATA. */
  seekData(ino: InodeNumber, offsetBytes: number): Awaitable<number>;
  /** For a file of an origin, which has no extents to share. */
  read(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Awaitable<ReadResult>;
  /** Gives a live file a range of at most `cloneBytesMax`, at the same offset. */
  copy(file: Inode, offsetBytes: number, lengthBytes: number, target: InodeNumber, caller: Caller): Awaitable<unknown>;
}

/** With inline data, a page has up to 1 MiB. */
export const pageEntries = 256;

export async function mayUse(source: TreeSource, inode: Inode, caller: Caller, mask: number): Promise<boolean> {
  const acl = caller.uid !== 0 && inode.xattrNames.includes(accessAclName) ? await source.xattr(inode.ino, accessAclName) : null;
  return mayAccess({ xattr: () => acl }, inode, caller, mask);
}

/** Whether the caller could copy it with cp(1). */
export function mayCopy(source: TreeSource, inode: Inode, caller: Caller): Awaitable<boolean> {
  if (caller.uid === 0 || (inode.kind !== "file" && inode.kind !== "directory")) return true;
  return mayUse(source, inode, caller, inode.kind === "file" ? mayRead : mayRead | mayExecute);
}

export async function mustCopy(source: TreeSource, inode: Inode, caller: Caller): Promise<void> {
  if (!(await mayCopy(source, inode, caller))) throw new CfsError("ACCESS_DENIED", `user ${caller.uid} may not read it`);
}

/** The next page is on its way while the caller works on one. */
export async function* pagesOf(source: TreeSource, directory: Inode, isForCopy: boolean): AsyncGenerator<readonly TreeEntry[], void> {
  let coming = directory.entryCount === 0 && !hasOrigin(directory) ? null : source.page(directory.ino, 0, isForCopy);
  while (coming !== null) {
    const { entries, next }: TreePage = await coming;
    coming = next === null ? null : source.page(directory.ino, next, isForCopy);
    // A caller that stops early never meets the error.
    coming?.catch(() => undefined);
    yield entries;
  }
}

/**
 * Finds the names of another listing in a directory. They must come in the order of that listing.
 */
export class NameCursor {
  readonly #pages: AsyncGenerator<readonly TreeEntry[], void>;
  #inodes: Map<Name, Inode> = new Map();
  #lastCookie = 0;

  constructor(source: TreeSource, directory: Inode) {
    this.#pages = pagesOf(source, directory, false);
  }

  async find({ name, cookie }: TreeEntry): Promise<Inode | null> {
    while (cookie > this.#lastCookie) {
      const { value: entries } = await this.#pages.next();
      this.#inodes = new Map(entries?.map((entry) => [entry.name, entry.inode]));
      this.#lastCookie = entries === undefined ? Infinity : (entries.at(-1)?.cookie ?? this.#lastCookie);
    }
    return this.#inodes.get(name) ?? null;
  }
}
