/**
 * Gives each file its own path and attributes on its drive, so that it can be read without cfs.
 *
 * The names are hard links to bodies. The pool itself never uses them. The calls run in order after
 * the commit that holds the change. After a crash jobs/check-names.ts makes up for the missed ones.
 * Invariant: no call replaces or removes a file that is not a body.
 */
import type { InodeNumber } from "@cfs/core";
import { typeBitsByKind } from "@cfs/fuse";
import { accessAclName, defaultAclName } from "@cfs/namespace";
import type { Body } from "../catalog/body.ts";
import type { Item, Link, Tree } from "../catalog/tree.ts";
import type { Drive } from "./drive.ts";
import type { Drives } from "./drives.ts";

/** XFS shows each ACL under a second name. A write to that name would bring an old ACL back. */
export function isAclAlias(name: string): boolean {
  return name === "trusted.SGI_ACL_FILE" || name === "trusted.SGI_ACL_DEFAULT";
}

const isRoot = process.geteuid?.() === 0;

/** Programs on a drive give no privileges, because their bytes change before their mode does. */
export function modeOnDrive({ inode: { kind, mode } }: Item): number {
  if (kind === "directory") return isRoot ? mode : mode | 0o700;
  return (mode & 0o1777) | (isRoot ? 0 : 0o600);
}

export class Mirror {
  readonly #tree: Tree;
  readonly #drives: Drives;

  constructor(tree: Tree, drives: Drives) {
    this.#tree = tree;
    this.#drives = drives;
  }

  /** Makes a directory, and those above it, on a drive that does not have it. */
  spread(directory: Item, drive: Drive): void {
    const lacking: Item[] = [];
    for (let at = directory; at.links.length > 0 && !at.columns.includes(drive.record.index); at = this.#tree.item(at.inode.parent))
      lacking.push(at);
    for (const item of lacking.reverse()) {
      item.columns = [...item.columns, drive.record.index];
      this.#tree.changed.add(item);
      this.makeDirectory(item, drive);
    }
  }

  makeDirectory(item: Item, drive: Drive): void {
    drive.names.make(drive.root, this.#tree.pathOf(item.links[0]), typeBitsByKind.directory | 0o700);
    // The drive passes the default ACL of the parent on, also to a directory that was moved there.
    if (this.#tree.xattr(item.inode.parent as InodeNumber, defaultAclName) !== null)
      for (const name of [accessAclName, defaultAclName]) if (item.xattrs?.has(name) !== true) this.xattr(item, name, [drive]);
    this.#allXattrs(item, drive);
    this.attributes(item, [drive]);
  }

  /** Gives a new or rebuilt body its attributes and all its names. */
  show(item: Item): void {
    const { kind, rdev, target } = item.inode;
    const body = item.body as Body;
    const drive = this.#drives.of(body);
    if (kind !== "file") {
      drive.names.make(drive.root, body.directory, typeBitsByKind.directory | 0o700);
      drive.names.make(drive.root, body.path, typeBitsByKind[kind], rdev, target);
    }
    this.#allXattrs(item, drive);
    this.#tree.changed.add(item);
    for (const link of item.links) this.link(body, link);
  }

  link(body: Body, link: Link): void {
    const drive = this.#drives.of(body);
    this.spread(this.#tree.item(link.parent), drive);
    // A file that is half rebuilt must not look like a whole one.
    if (!body.isAbsent) drive.names.link(drive.root, body.path, this.#tree.pathOf(link));
  }

  remove(item: Item, path: string): void {
    for (const { names, root } of this.drivesOf(item)) {
      if (item.body === null) names.removeDirectory(root, path);
      else names.removeLink(root, path, item.body.path);
    }
  }

  /** `to` is a name of the item now. */
  move(item: Item, from: string, to: Link): void {
    if (item.body !== null) {
      this.link(item.body, to);
      return this.remove(item, from);
    }
    for (const drive of this.drivesOf(item)) {
      this.spread(this.#tree.item(to.parent), drive);
      drive.names.rename(drive.root, from, this.#tree.pathOf(to));
    }
  }

  /** Frees the path of an item for an exchange. Returns where `move` finds the item then. */
  park(item: Item, path: string): string {
    const parked = `.cfs-pool-${item.inode.ino}`;
    if (item.body !== null) this.remove(item, path);
    else for (const { names, root } of this.drivesOf(item)) names.rename(root, path, parked);
    return parked;
  }

  attributes(item: Item, drives: readonly Drive[] = this.drivesOf(item)): void {
    if (item.links.length === 0) return;
    for (const { names, root } of drives) names.setAttributes(root, this.#ownPath(item), modeOnDrive(item), item.inode);
  }

  /** At the begin of a commit. The new time of a directory alone wakes no drive. */
  changedAttributes(): void {
    for (const item of this.#tree.changed)
      this.attributes(item, item.body === null ? this.drivesOf(item).filter(({ names }) => names.resultCount > 0) : undefined);
  }

  xattr(item: Item, name: string, drives: readonly Drive[] = this.drivesOf(item)): void {
    if ((item.body === null && item.links.length === 0) || isAclAlias(name)) return;
    const value = name === "security.capability" ? null : (item.xattrs?.get(name) ?? null);
    for (const { names, root } of drives) names.setXattr(root, this.#ownPath(item), name, value);
  }

  drivesOf({ body, columns }: Item): Drive[] {
    return body === null ? columns.map((column) => this.#drives.of({ column })) : [this.#drives.of(body)];
  }

  #allXattrs(item: Item, drive: Drive): void {
    for (const name of item.inode.xattrNames) this.xattr(item, name, [drive]);
  }

  #ownPath(item: Item): string {
    return item.body?.path ?? `${this.#tree.pathOf(item.links[0])}/.`;
  }
}
