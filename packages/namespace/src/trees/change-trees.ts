/**
 * How inodes come into a tree: with a name that comes or goes, or by a step of a walk.
 *
 * No command is refused for a tree, because mounts run ahead and do not know trees. A directory
 * that crosses a border gets a walk. Invariant: a step judges by itself, because its sender has
 * listed the directory before, and a rename may have come in between.
 */
import { discardsInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { keepsTree } from "../drafts/discard-rules.ts";
import type { Arrival } from "../names/names.ts";
import { done, fail, postponed } from "../outcome.ts";
import { rulesWithLinkTrees, rulesWithSnapshots } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { isLocked } from "../transaction/transactions.ts";
import { chargedTree, hasRest, isUncertain, linksOf, mayLeave, treesOfLinks, withName, withoutName, withSighting } from "./link-trees.ts";
import type { ChangeTrees, Links, Sighting, TableChange, Tree, TreeChange } from "./tree-records.ts";
import type { TreeState } from "./tree-state.ts";

function startWalk(trees: TreeState, directory: InodeNumber): void {
  trees.setWalk(directory, { round: (trees.walk(directory)?.round ?? 0) + 1, cookie: 0 });
}

/** Null on a mount, on a copy, for a directory, and under older rules. */
function listingContent(state: State, { ino, kind }: Inode): ContentState | null {
  const content = kind === "directory" ? null : state.contentOf(ino);
  return content !== null && (content.superblock()?.rulesVersion ?? 1) >= rulesWithLinkTrees ? content : null;
}

const isLinked = ({ nlink, links }: Inode): boolean => nlink > 1 || links !== undefined;

/** A top keeps its number. Its walk looks at the tree around it. */
function setTree(state: State, inode: Inode, tree: InodeNumber | undefined): void {
  const { ino } = inode;
  if (inode.tree === tree) return;
  const content = state.contentOf(ino);
  if (content === null) return;
  if (inode.tree !== ino) {
    content.quotas.takeOut(inode);
    content.changeHint(inode);
    inode.tree = tree;
    content.dedupe.enqueue(inode);
    content.rests.noteFile(inode);
  }
  if (inode.tree === ino || (inode.kind === "directory" && inode.entryCount > 0)) startWalk(content.trees, ino);
}

/** For an inode that lists no links. */
function follow(state: State, inode: Inode, tree: InodeNumber | undefined): void {
  const trees = inode.kind === "directory" || inode.nlink <= 1 ? undefined : state.contentOf(inode.ino)?.trees;
  if (trees === undefined || mayLeave(trees, inode.tree ?? 0, tree ?? 0)) setTree(state, inode, tree);
}

function setLinks(state: State, content: ContentState, inode: Inode, links: Links, nameCount: number): void {
  content.changeHint(inode);
  content.rests.noteFile(inode);
  inode.links = links;
  const checked = linksOf(inode, nameCount);
  const isLost = nameCount === 1 && isUncertain(checked, nameCount);
  inode.links = nameCount === 0 || (nameCount === 1 && inode.home !== undefined && !isLost) ? undefined : checked;
  if (isLost) content.trees.changeSearch({ isAsked: true });
  setTree(state, inode, chargedTree(content.trees, inode.tree ?? 0, treesOfLinks(checked, nameCount)) || undefined);
}

/** The inode has got a name in `directory`, and its link count shows that. It has its old home. */
export function followName(state: State, inode: Inode, directory: Inode, arrival: Arrival): void {
  const tree = keepsTree(directory, arrival) ? inode.tree : directory.tree;
  // Its only name becomes its home.
  if (inode.nlink <= 1 && inode.links !== undefined) inode.links = undefined;
  const content = inode.nlink > 1 ? listingContent(state, inode) : null;
  if (content === null) return follow(state, inode, tree);
  const otherCount = inode.nlink - 1;
  const others = arrival.how === "moved" ? withoutName(linksOf(inode, inode.nlink), arrival.parent) : linksOf(inode, otherCount);
  setLinks(state, content, inode, withName(others, otherCount, directory.ino, tree ?? 0), inode.nlink);
}

/** The link count still includes the name, and the home does not. A deleted file keeps its tree. */
export function leaveName(state: State, inode: Inode, directory: Inode): void {
  const content = isLinked(inode) ? listingContent(state, inode) : null;
  if (content !== null)
    setLinks(state, content, inode, withoutName(linksOf(inode, inode.nlink), directory.ino), Math.max(0, inode.nlink - 1));
}

/** A discarded directory keeps the tree that it had. */
function mayBeIn({ ino, kind, nlink, parent, home }: Inode, directory: InodeNumber): boolean {
  if (nlink === 0 || ino === directory || directory === discardsInode) return false;
  return kind === "directory" ? parent === directory : nlink > 1 || home === undefined || home.parent === directory;
}

function adopt(state: State, { kind, directory, tree, inos }: Sighting): Outcome {
  for (const inode of inos.map((ino) => state.inode(ino))) {
    if (inode === null || !mayBeIn(inode, directory)) continue;
    const content = isLinked(inode) ? listingContent(state, inode) : null;
    if (content === null) follow(state, inode, tree || undefined);
    else if (kind === "found" && inode.nlink === 1 && hasRest(linksOf(inode, 1), 1))
      setLinks(state, content, inode, withName(linksOf(inode, 1), 0, directory, tree), 1);
    else setLinks(state, content, inode, withSighting(content.trees, inode, directory, tree), inode.nlink);
  }
  return done;
}

function changeSearch(trees: TreeState, { event, cursor }: TreeChange & { readonly kind: "search" }): Outcome {
  const first = trees.search?.first ?? "over";
  if (event === "moved") trees.changeSearch({ cursor });
  else if (event === "begun") trees.changeSearch({ isAsked: false, first: first === "due" ? "running" : first });
  else if (first === "running") trees.changeSearch({ first: "over" });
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
  const rulesNeeded = change.kind === "search" || change.kind === "found" ? rulesWithLinkTrees : rulesWithSnapshots;
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesNeeded) return fail("NOT_SUPPORTED");
  if (change.kind === "search") return changeSearch(content.trees, change);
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
  const inos = change.kind === "plant" ? [directory] : change.inos;
  if (inos.some((ino) => isLocked(content.transactions(), ino))) return postponed.locked;
  if (change.kind !== "plant") return adopt(state, change);
  const top = state.inode(directory);
  if (top === null || top.nlink === 0) return fail("NOT_FOUND");
  if (top.kind !== "directory") return fail("NOT_DIRECTORY");
  setTree(state, top, directory);
  return done;
}
