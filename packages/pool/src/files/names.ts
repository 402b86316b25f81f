/**
 * Changes of names and attributes. The namespace judges and applies them, and the mirror follows.
 */
import { type ClientId, type InodeNumber, isInside, type Name, rootInode } from "@cfs/core";
import { applyCommand, type Command } from "@cfs/namespace";
import type { Awaitable, Caller, NewNode } from "@cfs/vfs";
import { quickError, quickErrorOf } from "@cfs/vfs/rules";
import { type Body, ownDirectory } from "../catalog/body.ts";
import type { Item, Link, Tree } from "../catalog/tree.ts";
import type { Drive } from "../drives/drive.ts";
import type { Commits } from "../parity/commits.ts";
import { bytePath } from "../paths.ts";
import type { Store } from "../store.ts";
import { type Bodies, noSpace } from "./bodies.ts";

const context = { clientId: "pool" as ClientId, payloadIndex: null };
const renameExchange = 2;
const renameWhiteout = 4;
/** What a change of metadata counts towards a full commit. */
const changeBytes = 1024;

export class Names {
  readonly #store: Store;
  readonly #commits: Commits;
  readonly #bodies: Bodies;
  readonly #tree: Tree;

  constructor(store: Store, commits: Commits, bodies: Bodies) {
    this.#store = store;
    this.#commits = commits;
    this.#bodies = bodies;
    this.#tree = store.catalog.tree;
  }

  apply(command: Command): void {
    this.#commits.mustBeWritable();
    const { errno } = applyCommand(this.#tree, command, context);
    if (errno !== 0) throw quickErrorOf(errno, command.type);
    this.#commits.changed(changeBytes);
  }

  /** `then` runs in the same step. Without a name it is an O_TMPFILE. */
  make<T>(parent: InodeNumber, name: Name | null, node: NewNode, caller: Caller, then: (item: Item) => T): Awaitable<T> {
    const { space, catalog, clock, mirror } = this.#store;
    this.#commits.mustBeWritable();
    if (name !== null) this.#mustBeFree({ parent, name });
    const directory = this.#tree.item(parent);
    const choose = (): Drive | undefined =>
      node.kind === "directory" ? space.choose(0, null) && space.chooseForDirectory(directory) : space.choose(0, directory);
    const makeOn = (drive: Drive | undefined): T => {
      if (drive === undefined) throw noSpace();
      const ino = catalog.newInodeNumber();
      const { kind, mode, umask, rdev, target } = node;
      this.apply({ type: "makeNode", parent, name, ino, kind, mode, umask, rdev, target, caller, time: clock.wallTime() });
      const item = this.#tree.item(ino);
      if (kind === "directory") mirror.spread(item, drive);
      else this.#bodies.renew(item, drive);
      return then(item);
    };
    const drive = this.#commits.isFull ? undefined : choose();
    if (drive !== undefined) return makeOn(drive);
    return this.#commits.whenNotFull().then(async () => makeOn(await this.#bodies.whenSettled(choose)));
  }

  link(item: Item, link: Link, caller: Caller): void {
    this.#mustBeFree(link);
    this.apply({ type: "link", ino: item.inode.ino, ...link, caller, time: this.#store.clock.wallTime() });
    this.#store.mirror.link(item.body as Body, link);
  }

  unlink(link: Link, directory: boolean, caller: Caller): void {
    const item = this.#at(link) as Item;
    this.apply({ type: "unlink", parent: link.parent, name: link.name, directory, caller, time: this.#store.clock.wallTime() });
    this.#store.mirror.remove(item, this.#tree.pathOf(link));
    this.#bodies.release(item, 0);
  }

  rename(from: Link, to: Link, flags: number, caller: Caller): void {
    const { mirror, catalog, clock, drives, space } = this.#store;
    this.#mustBeFree(to);
    const [moved, target] = [this.#at(from), this.#at(to)];
    const [fromPath, toPath] = [this.#tree.pathOf(from), this.#tree.pathOf(to)];
    if (moved?.body === null) this.#mustHoldNothing(fromPath);
    if (target?.body === null) this.#mustHoldNothing(toPath);
    const whiteout = (flags & renameWhiteout) === 0 ? 0 : catalog.newInodeNumber();
    this.apply({ type: "rename", ...from, newParent: to.parent, newName: to.name, flags, whiteout, caller, time: clock.wallTime() });
    if (moved === undefined || moved === target) return;
    if (target !== undefined && (flags & renameExchange) !== 0) {
      const parked = mirror.park(target, toPath);
      mirror.move(moved, fromPath, to);
      return mirror.move(target, parked, from);
    }
    if (target !== undefined) mirror.remove(target, toPath);
    mirror.move(moved, fromPath, to);
    if (target !== undefined) this.#bodies.release(target, 0);
    if (whiteout !== 0) this.#bodies.renew(this.#tree.item(whiteout), space.choose(0, null) ?? (drives.data[0] as Drive));
  }

  #at({ parent, name }: Link): Item | undefined {
    return this.#tree.item(parent).children?.get(name);
  }

  #mustBeFree({ parent, name }: Link): void {
    if (parent === rootInode && name.startsWith(ownDirectory)) throw quickError("NOT_PERMITTED", `the drives use the name ${name}`);
  }

  /** On the drive, a content file would move with its directory. */
  #mustHoldNothing(path: string): void {
    const { config, drives } = this.#store;
    if (
      [config.path, ...config.content].some((own) =>
        drives.data.some(({ root }) => root !== "" && isInside(bytePath(own), `${root}/${path}`)),
      )
    )
      throw quickError("BUSY", `${path} holds a content file or the configuration`);
  }
}
