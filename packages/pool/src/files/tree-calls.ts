/** The calls of a pool's `Vfs` that concern names, directories and extended attributes. */
import { type InodeNumber, type Name, rootInode } from "@cfs/core";
import { capabilityName, hasXattrNamespace, isImmutable, mayAccess, nameBytesMax, nameCookie } from "@cfs/namespace";
import type { Awaitable, Caller, DirectoryEntry, Entry, NewNode, OpenFile } from "@cfs/vfs";
import { attributesOf, cookieOf, HandleTable, hasPrivileges, isAtimeDue, placeAfter, quickError, readTimeOf } from "@cfs/vfs/rules";
import type { Item, Tree } from "../catalog/tree.ts";
import type { Pool } from "../pool.ts";
import { noSpace } from "./bodies.ts";
import { Names } from "./names.ts";

interface Listed {
  readonly name: Name;
  readonly place: number;
}

interface OpenDirectory {
  readonly handle: number;
  readonly item: Item;
  /** The names at the begin of the listing, in the order of their cookies. */
  names: readonly Listed[] | null;
}

const hourMs = 3_600_000;
const cached = { attributesMs: hourMs, entryMs: hourMs };
const uncached = { attributesMs: 0, entryMs: hourMs };

function firstAfter(names: readonly Listed[], place: number): number {
  let [begin, end] = [0, names.length];
  while (begin < end) {
    const middle = (begin + end) >>> 1;
    if ((names[middle] as Listed).place <= place) begin = middle + 1;
    else end = middle;
  }
  return begin;
}

export class TreeCalls {
  protected readonly pool: Pool;
  protected readonly tree: Tree;
  protected readonly names: Names;
  protected lastHandle = 0;
  readonly #directories = new HandleTable<OpenDirectory>(() => ++this.lastHandle);

  constructor(pool: Pool) {
    this.pool = pool;
    this.tree = pool.catalog.tree;
    this.names = new Names(pool, pool.commits, pool.files.bodies);
  }

  lookup(parent: InodeNumber, name: Name): Entry {
    const directory = this.tree.item(parent);
    if (name.length > nameBytesMax) throw quickError("NAME_TOO_LONG", `a name of ${name.length} bytes`);
    // An NFS export asks like this for the node that a file handle names.
    if (name === ".") return this.counted(directory, parent);
    const item = name === ".." ? this.tree.find(directory.inode.parent) : directory.children?.get(name);
    if (item === undefined) throw quickError("NOT_FOUND", name);
    return this.counted(item);
  }

  lacksName(parent: InodeNumber, name: Name): boolean {
    return name.length <= nameBytesMax && name !== "." && name !== ".." && this.tree.find(parent)?.children?.has(name) === false;
  }

  forget(ino: InodeNumber, count: number): void {
    const item = this.tree.find(ino);
    if (item !== undefined) this.pool.files.bodies.release(item, count);
  }

  knownToKernel(): readonly InodeNumber[] {
    return [
      rootInode,
      ...this.tree.items
        .values()
        .filter(({ references }) => references > 0)
        .map(nodeOf),
    ];
  }

  getAttributes(ino: InodeNumber): Entry {
    return entryOf(this.tree.item(ino), ino);
  }

  access(ino: InodeNumber, mask: number, caller: Caller): void {
    if (!mayAccess(this.tree, this.tree.item(ino).inode, caller, mask)) throw quickError("ACCESS_DENIED", `inode ${ino}`);
  }

  setFlags(ino: InodeNumber, flags: number, caller: Caller): Promise<void> {
    return this.kept(this.names.apply({ type: "setFlags", ino, flags, caller, time: this.pool.clock.wallTime() }));
  }

  readSymlink(ino: InodeNumber): Uint8Array {
    const item = this.tree.item(ino);
    if (item.inode.target === null) throw quickError("INVALID", `inode ${ino} is a ${item.inode.kind}`);
    this.accessed(item);
    return item.inode.target;
  }

  makeNode(parent: InodeNumber, name: Name, node: NewNode, caller: Caller): Awaitable<Entry> {
    return this.kept(this.names.make(parent, name, node, caller, (item) => this.counted(item)));
  }

  link(ino: InodeNumber, parent: InodeNumber, name: Name, caller: Caller): Awaitable<Entry> {
    return this.#whenSpace(() => {
      this.names.apply({ type: "link", ino, parent, name, caller, time: this.pool.clock.wallTime() });
      return this.counted(this.tree.item(ino));
    });
  }

  unlink(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    return this.admitted(() => this.names.unlink({ parent, name }, false, caller));
  }

  removeDirectory(parent: InodeNumber, name: Name, caller: Caller): Awaitable<void> {
    return this.admitted(() => this.names.unlink({ parent, name }, true, caller));
  }

  rename(parent: InodeNumber, name: Name, newParent: InodeNumber, newName: Name, flags: number, caller: Caller): Awaitable<void> {
    return this.admitted(() => this.names.rename({ parent, name }, { parent: newParent, name: newName }, flags, caller));
  }

  /** A change waits only for local drives, so it is always completed. */
  withdraw(): void {}

  openDirectory(ino: InodeNumber): OpenFile {
    const item = this.tree.item(ino);
    return { handle: this.#directories.open((handle) => ({ handle, item, names: null })).handle, keepCache: false, direct: true };
  }

  readDirectory(handle: number, cookie: number, withAttributes: boolean, take: (entry: DirectoryEntry) => boolean): void {
    const open = this.#directories.get(handle);
    const { inode, children } = open.item;
    if (cookie === 0 || open.names === null)
      open.names = Array.from(children?.keys() ?? [], (name) => ({ name, place: nameCookie(name) })).sort(
        (one, other) => one.place - other.place,
      );
    this.accessed(open.item);
    if (cookie < 1 && !take({ name: "." as Name, ino: inode.ino, kind: "directory", cookie: 1, entry: null })) return;
    if (cookie < 2 && !take({ name: ".." as Name, ino: inode.parent as InodeNumber, kind: "directory", cookie: 2, entry: null })) return;
    for (let at = firstAfter(open.names, placeAfter(cookie)); at < open.names.length; at++) {
      const { name, place } = open.names[at] as Listed;
      const item = children?.get(name);
      if (item === undefined) continue;
      const [ino, next] = [nodeOf(item), cookieOf(place, open.names[at + 1]?.place ?? null)];
      if (!take({ name, ino, kind: item.inode.kind, cookie: next, entry: withAttributes ? entryOf(item, ino) : null })) return;
      if (withAttributes) item.references++;
    }
  }

  releaseDirectory(handle: number): void {
    this.#directories.close(handle);
  }

  lacksXattr(ino: InodeNumber, name: string): boolean {
    const { inode, xattrs } = this.tree.item(ino);
    return xattrs === null && !isImmutable(inode) && hasXattrNamespace(name) && !name.endsWith(".");
  }

  getXattr(ino: InodeNumber, name: string): Uint8Array {
    if (!hasXattrNamespace(name)) throw quickError("NOT_SUPPORTED", `${name} is in no namespace of attributes`);
    if (name.indexOf(".") === name.length - 1) throw quickError("INVALID", `${name} names no attribute`);
    const value = this.tree.xattr(ino, name);
    if (value === null) throw quickError("NO_DATA", `${name} of inode ${ino}`);
    return value;
  }

  capabilityBytes(ino: InodeNumber): number {
    return isImmutable(this.tree.item(ino).inode) ? 1 : this.getXattr(ino, capabilityName).length;
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array | null, flags: number, killSetGid: boolean, caller: Caller): Awaitable<void> {
    const change = (): void =>
      this.names.apply({ type: "setXattr", ino, name, value, flags, killSetGid, caller, time: this.pool.clock.wallTime() });
    const isGrowing = value !== null && value.length > (this.tree.xattr(ino, name)?.length ?? -1);
    return isGrowing ? this.#whenSpace(change) : this.admitted(change);
  }

  listXattr(ino: InodeNumber, caller: Caller): readonly string[] {
    return this.tree.item(ino).inode.xattrNames.filter((name) => !name.startsWith("trusted.") || caller.uid === 0);
  }

  removeXattr(ino: InodeNumber, name: string, caller: Caller): Awaitable<void> {
    return this.setXattr(ino, name, null, 0, false, caller);
  }

  protected admitted<T>(change: () => T): Promise<T> {
    return this.kept(this.pool.commits.isFull ? this.pool.commits.whenNotFull().then(change) : change());
  }

  /** Confirms a change only when it would outlive this process. */
  protected async kept<T>(change: Awaitable<T>): Promise<T> {
    const result = await change;
    await this.pool.commits.whenKept();
    return result;
  }

  /** For a change that makes the content files larger. It needs space as a new directory does. */
  #whenSpace<T>(change: () => T): Awaitable<T> {
    const { commits, files, space } = this.pool;
    commits.mustAcceptChanges();
    const find = (): unknown => space.choose(0, null);
    if (find() !== undefined) return this.admitted(change);
    return files.bodies.whenSettled(find).then((drive) => (drive === undefined ? Promise.reject(noSpace()) : this.admitted(change)));
  }

  protected counted(item: Item, ino: InodeNumber = nodeOf(item)): Entry {
    item.references++;
    return entryOf(item, ino);
  }

  protected accessed(item: Item): void {
    const now = this.pool.clock.wallTime();
    if (!isAtimeDue(item.inode, "relatime", now)) return;
    ({ sec: item.inode.atimeSec, nsec: item.inode.atimeNsec } = readTimeOf(item.inode, now));
    this.pool.catalog.accessed.add(item);
  }
}

export function nodeOf({ inode, alias }: Item): InodeNumber {
  return (inode.ino + (alias ?? 0)) as InodeNumber;
}

function entryOf({ inode, body, alias }: Item, ino: InodeNumber): Entry {
  inode.allocatedBytes = body === null ? 0 : Math.max(body.usedBytes, body.reservedBytes);
  if (alias !== null || ino !== inode.ino) return { attributes: { ...attributesOf(inode), ino }, validity: uncached };
  return { attributes: attributesOf(inode), validity: hasPrivileges(inode) ? uncached : cached };
}
