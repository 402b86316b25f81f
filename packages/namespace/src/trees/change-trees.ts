/**
 * How inodes come into a tree: with a new name, or by a step of a walk.
 *
 * No command is refused for a tree, because mounts run ahead and do not know trees. A directory
 * that crosses a border gets a walk. Invariant: a step judges by itself, because its sender has
 * listed the directory before, and a rename may have come in between.
 */
import { discardsInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { done, fail, postponed } from "../outcome.ts";
import { rulesWithSnapshots } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { isLocked } from "../transaction/transactions.ts";
import type { ChangeTrees, TableChange, Tree, TreeChange } from "./tree-records.ts";
import type { TreeState } from "./tree-state.ts";

function startWalk(trees: TreeState, directory: InodeNumber): void {
  trees.setWalk(directory, { round: (trees.walk(directory)?.round ?? 0) + 1, cookie: 0 });
}

/** A file with several names leaves a tree that has a use only for one that is nested in it. */
function mayFollow(trees: TreeState, inode: Inode, tree: InodeNumber | undefined): boolean {
  if (inode.kind === "directory" || inode.nlink <= 1) return true;
  const [own] = trees.chainOf(inode.tree);
  return own === undefined || trees.isWithin(tree, own.root);
}

/** A top keeps its number. Its walk looks at the tree around it. */
function setTree(state: State, inode: Inode, tree: InodeNumber | undefined): void {
  const { ino } = inode;
  if (inode.tree === tree) return;
  const content = state.contentOf(ino);
  if (content === null || !mayFollow(content.trees, inode, tree)) return;
  if (inode.tree !== ino) {
    content.quotas.takeOut(inode);
    content.changeHint(inode);
    inode.tree = tree;
    content.dedupe.enqueue(inode);
  }
  if (inode.tree === ino || (inode.kind === "directory" && inode.entryCount > 0)) startWalk(content.trees, ino);
}

/** The inode has got a name in `directory`, and its link count shows that. */
export function followName(state: State, inode: Inode, directory: Inode): void {
  setTree(state, inode, directory.tree);
}

/** A discarded directory keeps the tree that it had. */
function mayBeIn({ ino, kind, nlink, parent, home }: Inode, directory: InodeNumber): boolean {
  if (nlink === 0 || ino === directory || directory === discardsInode) return false;
  return kind === "directory" ? parent === directory : nlink > 1 || home === undefined || home.parent === directory;
}

function adopt(state: State, { directory, tree, inos }: TreeChange & { readonly kind: "adopt" }): Outcome {
  for (const inode of inos.map((ino) => state.inode(ino)))
    if (inode !== null && mayBeIn(inode, directory)) setTree(state, inode, tree === 0 ? undefined : tree);
  return done;
}

/** The files of a new tree need no search: they join the queue when its walk adopts them. */
function changeTable(content: ContentState, change: TableChange): void {
  const { trees, dedupe } = content;
  const needsSearch = ({ root, outer, reduce, uses }: Tree): boolean => {
    const old = trees.get(root);
    if (old === null) return false;
    return old.outer !== outer || old.reduce?.dedupe !== reduce?.dedupe || old.uses.includes("tenant") !== uses.includes("tenant");
  };
  if (dedupe.wasEverSet || change.trees.some(({ reduce }) => reduce !== undefined)) {
    const isDue = content.usage().allocatedBytes > 0 && change.trees.some(needsSearch);
    dedupe.changeHead(isDue ? { searchRound: dedupe.head.searchRound + 1, searchedTo: 0 } : {});
  }
  trees.changeTable(change);
}

export function changeTrees(state: State, { change }: ChangeTrees): Outcome {
  const { content } = state;
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return fail("NOT_SUPPORTED");
  if (change.kind === "table") {
    changeTable(content, change);
    return done;
  }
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
