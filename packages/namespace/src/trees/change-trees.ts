/**
 * How inodes come into a tree: with a new name, or by a step of a walk.
 *
 * No command is refused for a tree, because mounts run ahead and do not know trees. A directory
 * that crosses a border gets a walk. Invariant: a step judges by itself, because its sender has
 * listed the directory before, and a rename may have come in between.
 */
import type { InodeNumber } from "@cfs/core";
import { done, fail, postponed } from "../outcome.ts";
import { rulesWithSnapshots } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { Outcome, State } from "../state/state.ts";
import { isLocked } from "../transaction/transactions.ts";
import type { ChangeTrees, TreeChange } from "./tree-records.ts";

function setTree(state: State, inode: Inode, tree: InodeNumber | undefined): void {
  if (inode.tree === tree || inode.tree === inode.ino) return;
  const content = state.contentOf(inode.ino);
  if (content === null) return;
  content.trees.takeOut(inode);
  content.changeHint(inode);
  inode.tree = tree;
  if (inode.kind === "directory" && inode.entryCount > 0)
    content.trees.setWalk(inode.ino, { round: (content.trees.walk(inode.ino)?.round ?? 0) + 1, cookie: 0 });
}

/** A file with several names stays in the first tree that it came into. */
function mayFollow({ kind, nlink, tree }: Inode): boolean {
  return kind === "directory" || nlink <= 1 || tree === undefined;
}

/** The inode has got a name in `directory`, and its link count shows that. */
export function followName(state: State, inode: Inode, directory: Inode): void {
  if (mayFollow(inode)) setTree(state, inode, directory.tree);
}

function mayBeIn({ ino, kind, nlink, parent, home }: Inode, directory: InodeNumber): boolean {
  if (nlink === 0 || ino === directory) return false;
  return kind === "directory" ? parent === directory : nlink > 1 || home === undefined || home.parent === directory;
}

function adopt(state: State, { directory, tree, inos }: TreeChange & { readonly kind: "adopt" }): Outcome {
  for (const inode of inos.map((ino) => state.inode(ino)))
    if (inode !== null && mayBeIn(inode, directory) && mayFollow(inode)) setTree(state, inode, tree === 0 ? undefined : tree);
  return done;
}

export function changeTrees(state: State, { change }: ChangeTrees): Outcome {
  const { content } = state;
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return fail("NOT_SUPPORTED");
  const { directory } = change;
  if (change.kind === "advance") {
    const { round, cookie } = change;
    if (content.trees.walk(directory)?.round === round) content.trees.setWalk(directory, cookie === 0 ? null : { round, cookie });
    return done;
  }
  // A prepared transaction relies on the trees of its inodes.
  const inos = change.kind === "adopt" ? change.inos : [directory];
  if (inos.some((ino) => isLocked(content.transactions(), ino))) return postponed.locked;
  if (change.kind === "adopt") return adopt(state, change);
  const top = state.inode(directory);
  if (top === null || top.nlink === 0) return fail("NOT_FOUND");
  if (top.kind !== "directory") return fail("NOT_DIRECTORY");
  setTree(state, top, directory);
  return done;
}
