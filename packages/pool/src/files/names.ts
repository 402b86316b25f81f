/**
 * Changes of names and attributes. The namespace judges and applies them. The redo log and the
 * mirror follow.
 */
import { assert, type ClientId, type InodeNumber, isInside, type Name, rootInode } from "@cfs/core";
import { applyCommand, type Command, type Link as LinkCommand, type MakeNode, type Rename, type Unlink } from "@cfs/namespace";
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

  /** Each command but `makeNode`. */
  apply(command: Command): void {
    const { mirror } = this.#store;
    if (command.type === "link") return this.#link(command);
    if (command.type === "unlink") return this.#unlink(command);
    if (command.type === "rename") return this.#rename(command);
    assert(command.type === "setAttributes" || command.type === "setXattr" || command.type === "setFlags", "a pool knows the command");
    const item = this.#tree.item(command.ino);
    this.#run(command, item.inode.nlink > 0);
    if (command.type === "setAttributes" && item.body === null) mirror.attributes(item);
    if (command.type !== "setXattr") return;
    mirror.xattr(item, command.name);
    this.#commits.changed(command.value?.length ?? 0);
  }

  /** `then` runs in the same step. Without a name it is an O_TMPFILE. */
  make<T>(parent: InodeNumber, name: Name | null, node: NewNode, caller: Caller, then: (item: Item) => T): Awaitable<T> {
    const { catalog, clock } = this.#store;
    const { kind, mode, umask, rdev, target } = node;
    const ino = catalog.newInodeNumber();
    return this.makeNode({ type: "makeNode", parent, name, ino, kind, mode, umask, rdev, target, caller, time: clock.wallTime() }, then);
  }

  makeNode<T>(command: MakeNode, then: (item: Item) => T): Awaitable<T> {
    const { space, mirror } = this.#store;
    const { parent, name, kind } = command;
    this.#commits.mustAcceptChanges();
    if (name !== null) this.#mustBeFree({ parent, name });
    const directory = this.#tree.item(parent);
    const choose = (): Drive | undefined =>
      kind === "directory" ? space.choose(0, null) && space.chooseForDirectory(directory) : space.choose(0, directory);
    const makeOn = (drive: Drive | undefined): T => {
      if (drive === undefined) throw noSpace();
      this.#run(command, name !== null);
      const item = this.#tree.item(command.ino);
      if (kind === "directory") mirror.spread(item, drive);
      else this.#bodies.renew(item, drive);
      return then(item);
    };
    const drive = this.#commits.isFull ? undefined : choose();
    if (drive !== undefined) return makeOn(drive);
    return this.#commits.whenNotFull().then(async () => makeOn(await this.#bodies.whenSettled(choose)));
  }

  unlink(link: Link, directory: boolean, caller: Caller): void {
    this.#unlink({ type: "unlink", ...link, directory, caller, time: this.#store.clock.wallTime() });
  }

  rename(from: Link, to: Link, flags: number, caller: Caller): void {
    const { catalog, clock } = this.#store;
    const whiteout = (flags & renameWhiteout) === 0 ? 0 : catalog.newInodeNumber();
    this.#rename({ type: "rename", ...from, newParent: to.parent, newName: to.name, flags, whiteout, caller, time: clock.wallTime() });
  }

  /** A file without a name does not outlive the process, so its changes need no record. */
  #run(command: Command, isNamed = true): void {
    const { redo } = this.#store;
    this.#commits.mustAcceptChanges();
    redo.appendWrites();
    const { errno } = applyCommand(this.#tree, command, context);
    if (errno !== 0) throw quickErrorOf(errno, command.type);
    if (isNamed) redo.append({ type: "command", command });
    this.#commits.changed(changeBytes);
  }

  #link(command: LinkCommand): void {
    const [item, link] = [this.#tree.item(command.ino), { parent: command.parent, name: command.name }];
    const isNamed = item.inode.nlink > 0;
    this.#mustBeFree(link);
    this.#run(command, isNamed);
    if (!isNamed) this.#store.redo.skip();
    this.#store.mirror.link(item.body as Body, link);
  }

  #unlink(command: Unlink): void {
    const item = this.#at(command) as Item;
    this.#run(command);
    this.#store.mirror.remove(item, this.#tree.pathOf(command));
    this.#bodies.release(item, 0);
  }

  #rename(command: Rename): void {
    const { mirror, drives, space } = this.#store;
    const { flags, whiteout } = command;
    const from = { parent: command.parent, name: command.name };
    const to = { parent: command.newParent, name: command.newName };
    this.#mustBeFree(to);
    const [moved, target] = [this.#at(from), this.#at(to)];
    const [fromPath, toPath] = [this.#tree.pathOf(from), this.#tree.pathOf(to)];
    if (moved?.body === null) this.#mustHoldNothing(fromPath);
    if (target?.body === null) this.#mustHoldNothing(toPath);
    this.#run(command);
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
