/**
 * The public `Vfs` on the internal one, whose interface changes with each release.
 *
 * Invariant: a node stands for one lookup. Names come from a network, so none leads upwards, and no
 * user arrives without groups, which would turn the checks off.
 */
import { constants } from "node:fs";
import { CfsError, rootInode } from "@cfs/core";
import type { IdRange, InodeNumber, Name } from "@cfs/core";
import type { AttributeChange, Awaitable, NewNode } from "@cfs/vfs";
import { flagsOf, integerOf, modeOf, ownerChange, pathBytes, timeOf } from "../arguments.ts";
import { changeAttributes, statFsOf } from "../attribute-calls.ts";
import type { Calls } from "../calls.ts";
import { grantedCaller } from "../connection.ts";
import { list } from "../directory-calls.ts";
import { fileHandleOf } from "../file-handle.ts";
import { mayLink } from "../name-calls.ts";
import { createAt, openFound } from "../open-file.ts";
import type { OpenFile } from "../open-file.ts";
import { placeIn } from "../path-walk.ts";
import type { PathWalk } from "../path-walk.ts";
import { statsOf } from "../stats.ts";
import type { FileName, NewAttributes, User, Vfs, VfsNode } from "./protocol-api.ts";

const groupsMax = 1024;
const idOf = (id: unknown): number => integerOf("the id of a user or group", id, 0, 2 ** 32 - 2);

function nameOf(name: FileName): Name {
  const bytes = name === "" ? "" : pathBytes(name);
  if (/^\.{0,2}$|\//.test(bytes)) throw new CfsError("INVALID", 'a name has no "/", and is not "." or ".."');
  return bytes as Name;
}

function changeOf({ mode, uid, gid, atime, mtime }: NewAttributes): AttributeChange {
  return {
    ...(mode !== undefined && { mode: modeOf(mode) }),
    ...((uid ?? gid) !== undefined && ownerChange(uid ?? -1, gid ?? -1)),
    ...(atime !== undefined && { atime: timeOf("atime", atime) }),
    ...(mtime !== undefined && { mtime: timeOf("mtime", mtime) }),
  };
}

class Nodes {
  readonly root: VfsNode = { kind: "directory", [Symbol.dispose]: () => undefined };
  readonly #inodes = new WeakMap([[this.root, rootInode]]);
  readonly #calls: Calls;
  readonly #ids: IdRange | null;

  constructor(calls: Calls, ids: IdRange | null) {
    this.#calls = calls;
    this.#ids = ids;
  }

  readonly ino = (node: VfsNode): InodeNumber => {
    const ino = this.#inodes.get(node);
    if (ino === undefined) throw new CfsError("BAD_HANDLE", "the node was disposed of, or is of another connection");
    return ino;
  };

  as({ uid, gid, groups = [] }: User): Calls {
    integerOf("groups.length", groups.length, 0, groupsMax);
    return this.#calls.as(grantedCaller(this.#ids, idOf(uid), idOf(gid), groups.map(idOf)));
  }

  async run<Result>(syscall: string, user: User, work: (calls: Calls, walk: PathWalk) => Awaitable<Result>): Promise<Result> {
    const calls = this.as(user);
    return calls.run([syscall], () => calls.walk((walk) => work(calls, walk)));
  }

  async change(syscall: string, user: User, work: (calls: Calls, walk: PathWalk) => Awaitable<void>): Promise<void> {
    const calls = this.as(user);
    return calls.change([syscall], () => calls.walk((walk) => work(calls, walk)));
  }

  lookup(parent: VfsNode, name: FileName, user: User): Promise<VfsNode> {
    return this.run("lookup", user, async ({ vfs, caller, ending }) => {
      const { ino, kind } = (await vfs.lookup(this.ino(parent), nameOf(name), caller, "path")).attributes;
      const node: VfsNode = {
        kind,
        [Symbol.dispose]: () => (this.#inodes.delete(node) && !ending.aborted ? vfs.forget(ino, 1) : undefined),
      };
      this.#inodes.set(node, ino);
      return node;
    });
  }

  open(node: VfsNode, flags: string | number, user: User): Promise<OpenFile> {
    return this.run("open", user, async (calls, walk) => {
      if ((flagsOf(flags) & constants.O_EXCL) !== 0) throw new CfsError("EXISTS", "the node exists");
      // The handle needs a lookup of its own.
      const { vfs, caller } = calls;
      const attributes =
        node === this.root
          ? (await vfs.getAttributes(rootInode)).attributes
          : walk.hold(await vfs.lookup(this.ino(node), "." as Name, caller));
      const file = await openFound(calls, walk, attributes, flagsOf(flags));
      return (file.flags & constants.O_TRUNC) === 0 ? file : file.committed();
    });
  }
}

export function nodeVfs(own: Calls, ids: IdRange | null, close: () => Promise<void>): Vfs {
  const nodes = new Nodes(own, ids);
  const [{ ino, root }, { vfs, umask }] = [nodes, own];
  const ask = <Result>(syscall: string, work: () => Awaitable<Result>): Promise<Result> => own.run([syscall], () => own.walk(work));
  const make = (syscall: string, parent: VfsNode, name: FileName, user: User, node: () => NewNode): Promise<void> =>
    nodes.change(syscall, user, async ({ caller }, walk) => void walk.hold(await vfs.makeNode(ino(parent), nameOf(name), node(), caller)));
  return {
    root,
    lookup: (parent, name, user) => nodes.lookup(parent, name, user),
    stat: (node) => ask("stat", async () => statsOf((await vfs.getAttributes(ino(node))).attributes)),
    statfs: (node) => ask("statfs", async () => statFsOf(await vfs.statistics(ino(node)))),
    access: (node, mode, user) => nodes.run("access", user, ({ caller }) => vfs.access(ino(node), integerOf("mode", mode, 0, 7), caller)),
    setAttributes: (node, wanted, user) => nodes.change("setattr", user, (calls) => changeAttributes(calls, ino(node), changeOf(wanted))),
    list: (node, user) =>
      list(nodes.as(user), () => nodes.open(node, constants.O_DIRECTORY, user), undefined, { encoding: "buffer" }) as ReturnType<
        Vfs["list"]
      >,
    readlink: (node) => ask("readlink", async () => Buffer.from(await vfs.readSymlink(ino(node)))),
    open: async (node, flags, user) => fileHandleOf(nodes.as(user), await nodes.open(node, flags, user)),
    create: (parent, name, mode, user) =>
      nodes.run("open", user, async (calls, walk) => {
        const file = await createAt(calls, walk, placeIn(ino(parent), nameOf(name)), constants.O_RDWR, modeOf(mode));
        return fileHandleOf(calls, await file.committed());
      }),
    mkdir: (parent, name, mode, user) =>
      make("mkdir", parent, name, user, () => ({ kind: "directory", mode: modeOf(mode) & 0o1777, umask, rdev: 0, target: null })),
    symlink: (parent, name, target, user) =>
      make("symlink", parent, name, user, () => ({
        kind: "symlink",
        mode: 0o777,
        umask: 0,
        rdev: 0,
        target: Buffer.from(pathBytes(target), "latin1"),
      })),
    link: (parent, name, node, user) =>
      nodes.change("link", user, async (calls, walk) => {
        const { attributes } = await vfs.getAttributes(ino(node), false);
        if (attributes.nlink === 0) throw new CfsError("NOT_FOUND", "the file was deleted");
        if (!(await mayLink(calls, attributes))) throw new CfsError("NOT_PERMITTED", "the file is another user's");
        walk.hold(await vfs.link(attributes.ino, ino(parent), nameOf(name), calls.caller));
      }),
    unlink: (parent, name, user) => nodes.change("unlink", user, ({ caller }) => vfs.unlink(ino(parent), nameOf(name), caller)),
    rmdir: (parent, name, user) => nodes.change("rmdir", user, ({ caller }) => vfs.removeDirectory(ino(parent), nameOf(name), caller)),
    rename: (parent, name, newParent, newName, user) =>
      nodes.change("rename", user, ({ caller }) => vfs.rename(ino(parent), nameOf(name), ino(newParent), nameOf(newName), 0, caller)),
    sync: () => own.run(["syncfs"], () => vfs.syncAll()),
    close,
    [Symbol.asyncDispose]: close,
  };
}
