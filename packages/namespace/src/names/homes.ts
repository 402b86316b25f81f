/**
 * The home of an inode: one of its names, and the directory of that. It leads from an inode to
 * its path without a search.
 *
 * Only the shard of the inode knows it, and only with `rulesWithSnapshots`. It is missing for
 * inodes of earlier releases until they are adopted, and after the loss of that one hard link.
 * Invariant: it is a hint. Whoever gives up data because of it looks the name up first.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { rulesWithSnapshots } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { State } from "../state/state.ts";

/** The inode has this name now, and has been announced as changing. */
export function setHome(state: State, inode: Inode, parent: InodeNumber, name: Name): void {
  if ((state.contentOf(inode.ino)?.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return;
  inode.home = { parent, name };
}

/** The inode loses this name, which its link count still includes. Announces it as changing. */
export function leaveHome(state: State, inode: Inode, parent: InodeNumber, name: Name): void {
  // An inode of an earlier release may not be adopted yet, and its version should know its home.
  if (inode.home === undefined && inode.nlink === 1) setHome(state, inode, parent, name);
  state.changeInode(inode);
  if (inode.home?.parent === parent && inode.home.name === name) inode.home = undefined;
}
