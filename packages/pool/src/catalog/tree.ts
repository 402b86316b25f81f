/**
 * All names and attributes of a pool, in memory. The state machine of the namespace changes them,
 * so a pool has the same rules as a cluster. It answers also when drives sleep or are missing.
 */
import { type InodeNumber, type Name, rootInode, shownInode } from "@cfs/core";
import type { Dirent, Inode, State } from "@cfs/namespace";
import { quickError } from "@cfs/vfs/rules";
import { childPath, shownPath } from "../paths.ts";
import type { Body } from "./body.ts";

export interface Link {
  readonly parent: InodeNumber;
  readonly name: Name;
}

const none: readonly never[] = [];

export class Item {
  readonly inode: Inode;
  links: Link[] = [];
  xattrs: Map<string, Uint8Array> | null = null;
  /** Null for a directory. */
  body: Body | null = null;
  readonly children: Map<Name, Item> | null;
  /** The drives that have this directory. */
  columns: readonly number[] = none;
  /** Lookups of the kernel, open handles, and jobs. */
  references = 0;
  /**
   * Added to the inode number for the kernel (files/passthrough.ts). Null if it never had an alias.
   */
  alias: number | null = null;

  constructor(inode: Inode) {
    this.inode = inode;
    this.children = inode.kind === "directory" ? new Map() : null;
  }

  get mtimeNs(): bigint {
    return BigInt(this.inode.mtimeSec) * 1_000_000_000n + BigInt(this.inode.mtimeNsec);
  }
}

export class Tree implements State {
  /** By the number that programs see. */
  readonly items: Map<number, Item> = new Map();
  readonly changed: Set<Item> = new Set();
  readonly content = null;
  /** Of the extended attributes that are gone since the content files were last made short. */
  freedBytes = 0;

  get root(): Item {
    return this.item(rootInode);
  }

  find(ino: number): Item | undefined {
    return this.items.get(shownInode(ino as InodeNumber));
  }

  item(ino: number): Item {
    const item = this.find(ino);
    if (item === undefined) throw quickError("STALE_HANDLE", `inode ${ino} is gone`);
    return item;
  }

  /** Paths have no slash at their begin. That of the root is empty. */
  at(path: string): Item | undefined {
    return path === "" ? this.root : path.split("/").reduce<Item | undefined>((item, name) => item?.children?.get(name as Name), this.root);
  }

  pathOf(link: Link | undefined): string {
    let path = link?.name ?? "";
    for (let up = link && this.item(link.parent).links[0]; up !== undefined; up = this.item(up.parent).links[0])
      path = childPath(up.name, path);
    return path;
  }

  /** For messages. */
  nameOf(body: Body): string {
    const link = this.find(body.ino)?.links[0];
    return link === undefined ? "(a deleted file)" : shownPath(`/${this.pathOf(link)}`);
  }

  inode(ino: InodeNumber): Inode | null {
    return this.find(ino)?.inode ?? null;
  }

  parentOf(directory: InodeNumber): InodeNumber | 0 {
    return this.inode(directory)?.parent ?? 0;
  }

  inline(): null {
    return null;
  }

  contentOf(): null {
    return null;
  }

  addInode(inode: Inode): Item {
    const item = new Item(inode);
    this.items.set(shownInode(inode.ino), item);
    this.changed.add(item);
    return item;
  }

  changeInode(inode: Inode): void {
    this.changed.add(this.item(inode.ino));
  }

  removeInode(inode: Inode): void {
    for (const value of this.find(inode.ino)?.xattrs?.values() ?? []) this.freedBytes += value.length;
    this.items.delete(shownInode(inode.ino));
  }

  dirent(parent: InodeNumber, name: Name): Dirent | null {
    return this.item(parent).children?.get(name)?.inode ?? null;
  }

  setDirent(parent: InodeNumber, name: Name, dirent: Dirent | null): void {
    const children = this.item(parent).children as Map<Name, Item>;
    const old = children.get(name);
    // In place, because a file can have very many links.
    old?.links.splice(
      old.links.findIndex((link) => link.name === name && link.parent === parent),
      1,
    );
    if (dirent === null) return void children.delete(name);
    const item = this.item(dirent.ino);
    if (item.links.length === 0) item.links = [{ parent, name }];
    else item.links.push({ parent, name });
    children.set(name, item);
  }

  xattr(ino: InodeNumber, name: string): Uint8Array | null {
    return this.item(ino).xattrs?.get(name) ?? null;
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array | null): void {
    this.freedBytes += Math.max(0, (this.xattr(ino, name)?.length ?? 0) - (value?.length ?? 0));
    if (value === null) this.item(ino).xattrs?.delete(name);
    else (this.item(ino).xattrs ??= new Map()).set(name, value);
  }

  /** An inode without links is not saved, so a pool needs no list of them. */
  setOrphan(): void {}
}
