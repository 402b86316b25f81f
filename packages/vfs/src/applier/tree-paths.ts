/** Paths in a live tree and in snapshots. No function here follows a symbolic link. */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin, mayExecute } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Caller } from "../ports/vfs.ts";
import type { LiveTree } from "./live-tree.ts";
import { mayUse, pagesOf } from "./tree-source.ts";
import type { TreeSource } from "./tree-source.ts";
import { viewSource } from "./view-source.ts";
import type { SnapshotViews } from "./view-source.ts";
import { textOfNames } from "./walk.ts";

export interface SnapshotFinder extends SnapshotViews {
  fetchSnapshots(directory: InodeNumber): Promise<readonly { readonly name: Name; readonly cut: number; readonly ino: InodeNumber }[]>;
}

export function shownPath(names: readonly Name[]): string {
  return `/${textOfNames(names)}`;
}

export async function inodeIn(source: TreeSource, ino: InodeNumber): Promise<Inode> {
  const inode = await source.inode(ino);
  if (inode === null) throw new CfsError("NOT_FOUND", "the source is gone");
  return inode;
}

/** `names`: the path of the directory. */
export async function mustEnter(source: TreeSource, directory: Inode, names: readonly Name[], caller: Caller): Promise<void> {
  if (directory.kind !== "directory") throw new CfsError("NOT_DIRECTORY", `${shownPath(names)} is a ${directory.kind}`);
  if (!(await mayUse(source, directory, caller, mayExecute)))
    throw new CfsError("ACCESS_DENIED", `user ${caller.uid} may not enter ${shownPath(names)}`);
}

/** For a directory that a clone or a restore would write to. */
export function mustHaveNoOrigin(directory: Inode, path: string): void {
  if (!hasOrigin(directory)) return;
  throw new CfsError("READ_ONLY", `${path} shows a bucket, so no clone or restore can go there`, {
    details: { next: "name a target outside of it" },
  });
}

/** With `snapshots`, the path may lead through `.snapshots/NAME`. */
export async function resolvePath(
  tree: LiveTree,
  names: readonly Name[],
  caller: Caller,
  snapshots: SnapshotFinder | null = null,
): Promise<{ readonly source: TreeSource; readonly inode: Inode }> {
  let source: TreeSource = tree;
  let inode = await tree.existing(tree.root);
  for (let at = 0; at < names.length; at++) {
    await mustEnter(source, inode, names.slice(0, at), caller);
    let next = await source.child(inode.ino, names[at] as Name);
    if (next === null && names[at] === ".snapshots" && source.isLive) {
      if (snapshots === null) throw new CfsError("READ_ONLY", "nothing can be made in a snapshot", { details: { next: "" } });
      const name = names[++at];
      if (name === undefined) throw new CfsError("INVALID", `name one of the snapshots in ${shownPath(names)}`);
      await tree.watchDurability()();
      const found = (await snapshots.fetchSnapshots(inode.ino)).find((snapshot) => snapshot.name === name);
      if (found !== undefined) next = await (source = viewSource(tree, snapshots, found.cut)).inode(found.ino);
    }
    if (next === null) throw new CfsError("NOT_FOUND", `${shownPath(names.slice(0, at + 1))} does not exist in the file system`);
    inode = next;
  }
  return { source, inode };
}

/** The directories from below the root down to this one. */
export async function wayTo(source: TreeSource, ino: InodeNumber): Promise<{ readonly name: Name; readonly inode: Inode }[]> {
  const way: { readonly name: Name; readonly inode: Inode }[] = [];
  for (let inode = await inodeIn(source, ino); inode.ino !== rootInode;) {
    const parent = await inodeIn(source, inode.parent as InodeNumber);
    way.unshift({ name: await nameIn(source, parent, inode.ino), inode });
    inode = parent;
  }
  return way;
}

async function nameIn(source: TreeSource, parent: Inode, ino: InodeNumber): Promise<Name> {
  for await (const entries of pagesOf(source, parent, false)) {
    const entry = entries.find(({ inode }) => inode.ino === ino);
    if (entry !== undefined) return entry.name;
  }
  throw new CfsError("CORRUPT", `directory ${parent.ino} has no name for its subdirectory ${ino}`);
}
