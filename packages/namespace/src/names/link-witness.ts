/**
 * Cross-checks the link count of a file before a command relies on it. A count that is too low
 * would let an unlink delete content that other names still use.
 *
 * There are two witnesses: `nameCount`, which only an inode with several names has, and the home,
 * if its entry is in the same shard. A file with one name costs two comparisons, and no read.
 * Only the shard of the inode does this. Invariant: in doubt the higher count wins. That can leave
 * a file without a name, which fsck reconnects.
 */
import { chargeNames } from "../quotas/charges.ts";
import { rulesWithLinkWitness } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState, State } from "../state/state.ts";
import { isOwnInode } from "./placement.ts";

type Home = NonNullable<Inode["home"]>;

/** Null where the witnesses do not count: on a mount, on a copy, or under older rules. */
function witnessingContent(state: State, { ino, kind }: Inode): ContentState | null {
  const content = kind === "directory" ? null : state.contentOf(ino);
  return content !== null && (content.superblock()?.rulesVersion ?? 1) >= rulesWithLinkWitness ? content : null;
}

function isNamedAt(state: State, content: ContentState, { parent, name }: Home, inode: Inode): boolean {
  return isOwnInode(content)(parent) && state.dirent(parent, name)?.ino === inode.ino;
}

/** Raises a count that is too low. `leaving` is a name that it must include, and that goes now. */
export function confirmLinks(state: State, inode: Inode, leaving: Home | null): void {
  const { nlink, nameCount = 0, home } = inode;
  const knownCount = leaving === null ? 0 : 1;
  const isHomeUncounted = nlink <= knownCount && home !== undefined && (home.parent !== leaving?.parent || home.name !== leaving.name);
  if (nameCount <= nlink && !isHomeUncounted) return;
  const content = witnessingContent(state, inode);
  if (content === null) return;
  const count = Math.max(nameCount, isHomeUncounted && isNamedAt(state, content, home, inode) ? knownCount + 1 : 0);
  if (count <= nlink) return;
  content.noteDamage(`the number of links of inode ${inode.ino} was too small by ${count - nlink}`);
  state.changeInode(inode);
  inode.nlink = count;
  if (nlink === 0) state.setOrphan(inode.ino, null);
}

/** The link count has changed, and the inode has been announced as changing. */
export function witnessLinks(state: State, inode: Inode): void {
  chargeNames(state, inode);
  if (inode.nlink >= 2 && witnessingContent(state, inode) !== null) inode.nameCount = inode.nlink;
  else if (inode.nameCount !== undefined) inode.nameCount = undefined;
}
