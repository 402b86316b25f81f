/**
 * Lists many directories for `cfs sync`, which would cost a request of the kernel for each file.
 *
 * Invariants: it tells only what the caller would get from readdir(3) and lstat(2). Only the first
 * directory of a call can make another mount give a lease back.
 */
import type { ConnectedVfs } from "@cfs/client";
import { CfsError, isDraftName, shownInode } from "@cfs/core";
import type { TreeListing, TreeRow } from "@cfs/core";
import { typeBitsByKind } from "@cfs/fuse";
import { mayCopy, resolvePath } from "@cfs/vfs";
import type { CachedVfs, Caller, TreeEntry } from "@cfs/vfs";
import type { CallMethods } from "./mount-call.ts";

type Inode = TreeEntry["inode"];

/** Of the first directory. A larger one would not stay in the cache while it is fetched. */
const entriesMax = 32_768;
/** Further directories fill a reply up to this. Programs wait while the mount makes it. */
const replyEntries = 4_096;
const depthMax = 32;

class TreeLister {
  readonly #vfs: CachedVfs;
  readonly #caller: Caller;
  #entriesLeft = replyEntries;

  constructor(vfs: CachedVfs, caller: Caller) {
    this.#vfs = vfs;
    this.#caller = caller;
  }

  fits(directory: Inode | null): directory is Inode {
    return directory?.kind === "directory" && directory.entryCount < this.#entriesLeft;
  }

  async list(name: string, directory: Inode, depth: number): Promise<TreeListing[]> {
    if (!(await mayCopy(this.#vfs.liveTree, directory, this.#caller))) return [];
    this.#entriesLeft -= directory.entryCount + 1;
    const entries = await this.#vfs.listing.whole(directory.ino, entriesMax);
    if (entries === null || entries.some((entry) => isDraftName(entry.name))) return [];
    // The order in which the command walks.
    entries.sort((one, other) => (one.name < other.name ? -1 : 1));
    const rows = entries.map((entry) => this.#rowOf(entry.name, entry.inode));
    const below: TreeListing[] = [];
    for (const entry of depth < depthMax ? entries : []) {
      if (entry.name !== "." && this.fits(entry.inode)) below.push(...(await this.list(entry.name, entry.inode, depth + 1)));
    }
    return [{ name, inode: shownInode(directory.ino), rows, below }];
  }

  /** Only the kernel knows who may see which attribute, and the size of a file that is written. */
  #rowOf(name: string, inode: Inode | null): TreeRow {
    if (inode === null || inode.xattrNames.length > 0 || inode.rdev !== 0 || this.#vfs.isOpenForWriting(inode.ino)) return [name];
    const { kind, uid, gid, mtimeSec, mtimeNsec } = inode;
    const sizeBytes = kind === "file" ? inode.sizeBytes : 0;
    const linkedInode = kind !== "directory" && inode.nlink > 1 ? shownInode(inode.ino) : 0;
    const target = inode.target === null ? "" : Buffer.from(inode.target).toString("latin1");
    return [name, typeBitsByKind[kind] | inode.mode, uid, gid, mtimeSec, mtimeNsec, sizeBytes, linkedInode, target];
  }
}

/** It lists the subdirectories `names` of `path`. Without names it lists `path` itself. */
export function listTreesMethod({ vfs, remote }: ConnectedVfs, tenantDepth: number): CallMethods[string] {
  return async ({ args, caller }) => {
    const path = args.bytePath("path").slice(tenantDepth);
    const [first, ...others] = args.bytePath("names");
    remote.checkLeases();
    const { inode: parent } = await resolvePath(vfs.liveTree, path, caller);
    if (shownInode(parent.ino) !== args.count("inode")) throw new CfsError("STALE_HANDLE", "another directory has this path now");
    if (parent.kind !== "directory" || !(await mayCopy(vfs.liveTree, parent, caller))) return [];
    const lister = new TreeLister(vfs, caller);
    const wanted = first === undefined ? parent : await vfs.liveTree.child(parent.ino, first);
    const listings = wanted?.kind === "directory" ? await lister.list(first ?? ".", wanted, 0) : [];
    for (const name of others) {
      const directory = await vfs.listing.leasedChild(parent.ino, name);
      if (lister.fits(directory)) listings.push(...(await lister.list(name, directory, 0)));
    }
    return listings;
  };
}
