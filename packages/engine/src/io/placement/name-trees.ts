/**
 * Whose settings count for the data of a file: those of all its names, also of names in the past.
 */
import type { InodeNumber } from "@cfs/core";
import { isUncertain, linksOf, rulesWithLinkTrees, treesOfLinks } from "@cfs/namespace";
import type { Inode, KvState } from "@cfs/namespace";

/** In so many snapshots a file is looked for. */
const cutsMax = 32;

/** One or more. Null stands for names that may lie anywhere. */
export function treesOfNames(inode: Inode | null): (InodeNumber | 0 | null)[] {
  if (inode === null) return [null];
  if (inode.links === undefined || inode.nlink === 0) return [inode.tree ?? 0];
  const links = linksOf(inode, inode.nlink);
  return [...treesOfLinks(links, inode.nlink), ...(isUncertain(links, inode.nlink) ? [null] : [])];
}

/** The newest one that `isWanted` accepts. */
export function inodeInSnapshots(state: KvState, ino: InodeNumber, isWanted: (inode: Inode) => boolean = () => true): Inode | null {
  const { kept } = state.versions.cuts;
  const stride = Math.ceil(kept.length / cutsMax);
  for (let at = kept.length - 1; at > -stride; at -= stride) {
    const inode = state.at(kept[Math.max(at, 0)] as number).inode(ino);
    if (inode !== null && isWanted(inode)) return inode;
  }
  return null;
}

/** Whether a name that `treesOfNames` does not know may still rely on the parity of the file. */
export function mustKeepParity(state: KvState, ino: InodeNumber): boolean {
  const inode = state.inode(ino);
  // A deleted name knows nothing of newer settings.
  if (inode === null || inode.nlink === 0 || state.trash.hold(ino) !== null) return true;
  // An earlier release may have left the file in the tree of a removed link.
  if ((state.superblock()?.rulesVersion ?? 1) < rulesWithLinkTrees || (state.trees.search?.first ?? "over") !== "over") return true;
  const { places } = linksOf(inode, inode.nlink);
  const trees = treesOfNames(inode);
  const hasLeft = (old: Inode): boolean =>
    linksOf(old, old.nlink).places.some(
      ({ directory, tree }) => !trees.includes(tree) && !places.some((now) => now.directory === directory),
    );
  return inodeInSnapshots(state, ino, hasLeft) !== null;
}
